//! Parses the conditions and writes of a commit that concern the room's files.

use anyhow::Result;
use conclave_client::content_type_of;
use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;

use super::field::Field;
use super::writes::content;

pub fn revision(file: &Field<'_>) -> Result<v1::FileRevision> {
    let [name, revision] = file.fields(["name", "revision"])?;
    Ok(v1::FileRevision { name: name.required()?, revision: revision.revision()? })
}

pub fn put(put: &Field<'_>) -> Result<Kind> {
    let [name, text, json, data, content_type, metadata, condition] =
        put.fields(["name", "text", "json", "data", "contentType", "metadata", "condition"])?;
    let name: String = name.required()?;
    Ok(Kind::PutFile(v1::PutFileRequest {
        data: content(&text, &json, &data)?.body,
        content_type: content_type.parse_if_set(Field::required)?.unwrap_or_else(|| content_type_of(&name).to_owned()),
        metadata: metadata.or_default()?,
        condition: condition.parse_if_set(file_condition)?,
        name,
        ..Default::default()
    }))
}

pub fn finish_upload(finish: &Field<'_>) -> Result<Kind> {
    let [name, upload, size_bytes, sha256, crc32c, condition] =
        finish.fields(["name", "upload", "sizeBytes", "sha256", "crc32c", "condition"])?;
    Ok(Kind::FinishUpload(v1::FinishUploadRequest {
        name: name.required()?,
        upload: upload.required()?,
        size_bytes: size_bytes.integer(0..=u64::MAX)?,
        sha256: sha256.or_default()?,
        crc32c: crc32c.parse_if_set(|field| field.integer(0..=u32::MAX))?,
        condition: condition.parse_if_set(file_condition)?,
        ..Default::default()
    }))
}

pub fn move_file(write: &Field<'_>) -> Result<Kind> {
    let [name, new_path, overwrite, condition] = write.fields(["name", "newPath", "overwrite", "condition"])?;
    Ok(Kind::MoveFile(v1::MoveFileRequest {
        name: name.required()?,
        new_path: new_path.required()?,
        overwrite: overwrite.or_default()?,
        condition: condition.parse_if_set(file_condition)?,
        ..Default::default()
    }))
}

pub fn delete(delete: &Field<'_>) -> Result<Kind> {
    let [name, condition] = delete.fields(["name", "condition"])?;
    let condition = condition.parse_if_set(file_condition)?;
    Ok(Kind::DeleteFile(v1::DeleteFileRequest { name: name.required()?, condition, ..Default::default() }))
}

fn file_condition(condition: &Field<'_>) -> Result<v1::FileCondition> {
    use v1::file_condition::Kind;
    let kind = condition.one_of([
        ("revision", |field| field.revision().map(Kind::Revision)),
        ("absent", |field| field.required().map(Kind::Absent)),
        ("etag", |field| field.required().map(Kind::Etag)),
    ])?;
    Ok(v1::FileCondition { kind: Some(kind) })
}
