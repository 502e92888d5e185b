//! Parses the writes to streams and jobs in a file that describes a commit.

use anyhow::Result;
use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;

use super::field::Field;
use super::writes::content;

pub fn append(append: &Field<'_>) -> Result<Kind> {
    let [name, text, json, data, content_type, writer, restart, if_end_offset, ttl] =
        append.fields(["name", "text", "json", "data", "contentType", "writer", "restart", "ifEndOffset", "ttl"])?;
    let content = content(&text, &json, &data)?;
    // Text and bytes take the type of an existing stream.
    let default_type = if json.json().is_some() { content.content_type } else { "" };
    Ok(Kind::AppendToStream(v1::AppendToStreamRequest {
        name: name.required()?,
        data: content.body,
        content_type: content_type.parse_if_set(Field::required)?.unwrap_or_else(|| default_type.to_owned()),
        writer: writer.parse_if_set(job_attempt)?,
        restart: restart.or_default()?,
        if_end_offset: if_end_offset.parse_if_set(|offset| offset.integer(0..=u64::MAX))?,
        ttl: ttl.parse_if_set(Field::duration)?,
        ..Default::default()
    }))
}

pub fn close(close: &Field<'_>) -> Result<Kind> {
    let [name, error, writer] = close.fields(["name", "error", "writer"])?;
    Ok(Kind::CloseStream(v1::CloseStreamRequest {
        name: name.required()?,
        error: error.or_default()?,
        writer: writer.parse_if_set(job_attempt)?,
        ..Default::default()
    }))
}

pub fn update_job(update: &Field<'_>) -> Result<Kind> {
    let [name, attempt, progress, result, step] = update.fields(["name", "attempt", "progress", "result", "step"])?;
    Ok(Kind::UpdateJob(v1::UpdateJobRequest {
        name: name.required()?,
        attempt: attempt.integer(1..=u32::MAX)?,
        progress: progress.parse_if_set(job_value)?,
        result: result.parse_if_set(job_value)?,
        step: step.or_default()?,
        ..Default::default()
    }))
}

fn job_attempt(writer: &Field<'_>) -> Result<v1::JobAttempt> {
    let [job, attempt] = writer.fields(["job", "attempt"])?;
    Ok(v1::JobAttempt { job: job.required()?, attempt: attempt.integer(1..=u32::MAX)? })
}

fn job_value(value: &Field<'_>) -> Result<v1::JobValue> {
    let [text, json, data, content_type] = value.fields(["text", "json", "data", "contentType"])?;
    let content = content(&text, &json, &data)?;
    let content_type = content_type.parse_if_set(Field::required)?.unwrap_or_else(|| content.content_type.to_owned());
    Ok(v1::JobValue { data: content.body, content_type })
}
