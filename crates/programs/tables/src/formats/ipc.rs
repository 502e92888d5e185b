//! Reads and writes Arrow IPC: as streams, and as files, which are also called Feather.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_ipc::reader::{FileReader, StreamReader};
use arrow_ipc::writer::{FileWriter, StreamWriter};
use arrow_schema::{DataType, Field, Schema};

use super::{Batches, Decoded};
use crate::{Error, Result};

const FILE_MAGIC: [u8; 6] = *b"ARROW1";

pub fn read(file: File) -> Result<Decoded> {
    let mut start = [0; FILE_MAGIC.len()];
    if file.read_exact_at(&mut start, 0).is_err() || start != FILE_MAGIC {
        return read_streams(file);
    }
    let reader = FileReader::try_new_buffered(file, None)?;
    Ok((reader.schema(), Box::new(reader.map(|batch| batch.map_err(Error::from)))))
}

pub fn write_stream(schema: &Schema, batches: Batches<'_>, out: &mut dyn Write) -> Result<()> {
    let mut writer = StreamWriter::try_new(out, schema)?;
    for batch in batches {
        writer.write(&batch?)?;
    }
    Ok(writer.finish()?)
}

pub fn write_file(schema: &Schema, batches: Batches<'_>, out: &mut dyn Write) -> Result<()> {
    // Each batch has a dictionary of its own, which a file does not allow.
    let fields = schema.fields().iter().map(|field| match field.data_type() {
        DataType::Dictionary(_, values) => Field::clone(field).with_data_type(DataType::clone(values)),
        _ => Field::clone(field),
    });
    let schema = Arc::new(Schema::new_with_metadata(Vec::from_iter(fields), schema.metadata().clone()));
    let mut writer = FileWriter::try_new(out, &schema)?;
    for batch in batches {
        let batch = batch?;
        let arrays = batch
            .columns()
            .iter()
            .zip(schema.fields())
            .map(|(array, field)| arrow_cast::cast(array, field.data_type()));
        writer.write(&RecordBatch::try_new(schema.clone(), arrays.collect::<Result<_, _>>()?)?)?;
    }
    Ok(writer.finish()?)
}

/// Reads IPC streams in a row. The returned schema is that of the first, and each batch has that of its own stream.
fn read_streams(file: File) -> Result<Decoded> {
    let mut stream = StreamReader::try_new(BufReader::new(file), None)?;
    let schema = stream.schema();
    let mut next = move || -> Result<Option<RecordBatch>> {
        loop {
            let batch = stream.next().transpose()?;
            let source = stream.get_mut();
            if batch.is_some() || source.fill_buf()?.is_empty() {
                return Ok(batch);
            }
            // A stream does not give its reader back, which holds the start of the next stream.
            let unused = BufReader::new(source.get_ref().try_clone()?);
            stream = StreamReader::try_new(std::mem::replace(source, unused), None)?;
        }
    };
    Ok((schema, Box::new(std::iter::from_fn(move || next().transpose()))))
}
