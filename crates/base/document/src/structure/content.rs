//! Parses the content of a block. The content kind determines how many clocks the block takes.

use conclave_types::limits::MAX_UPDATE_NESTING;

use super::Content;
use super::cursor::Cursor;
use crate::admission::UpdateError;

pub const DELETED: u8 = 1;
const JSON: u8 = 2;
const BINARY: u8 = 3;
pub const STRING: u8 = 4;
pub const EMBED: u8 = 5;
pub const FORMAT: u8 = 6;
pub const TYPE: u8 = 7;
pub const VALUES: u8 = 8;
const SUBDOCUMENT: u8 = 9;

/// Kinds of nested types.
pub const XML_ELEMENT: u8 = 3;
pub const XML_TEXT: u8 = 6;

/// The result of parsing a block's content.
pub struct Read {
    /// Number of Yjs clock values that the content occupies: one per element, or one per UTF-16 code unit for a string.
    pub len: u64,
    pub content: Content,
    /// The reason, if any, why this well-formed content must not be stored.
    pub flaw: Option<UpdateError>,
}

impl Read {
    pub fn of(len: u64, content: Content) -> Self {
        Self { len, content, flaw: None }
    }
}

pub fn read(cursor: &mut Cursor<'_>, kind: u8) -> Result<Read, UpdateError> {
    let mut flaw = None;
    let len = match kind {
        DELETED => return Ok(Read::of(cursor.number()?, Content::Deleted)),
        // Legacy JSON content is unsupported: Yjs has not written it for years, and yrs decodes it wrongly by reading
        // one string too many.
        JSON => {
            let values = cursor.count(1)?;
            for _ in 0..values {
                cursor.text()?;
            }
            flaw = Some(UpdateError::Unsupported { what: "JSON content" });
            values
        }
        BINARY => {
            let len = cursor.number()?;
            cursor.bytes(len)?;
            1
        }
        STRING => utf16_len(cursor.text()?),
        EMBED => {
            flaw = json(cursor.text()?, &mut cursor.values).err();
            1
        }
        FORMAT => {
            cursor.text()?;
            flaw = json(cursor.text()?, &mut cursor.values).err();
            1
        }
        TYPE => return Ok(Read { len: 1, content: Content::Type, flaw: parse_nested_type(cursor)? }),
        VALUES => {
            let values = cursor.count(1)?;
            for _ in 0..values {
                let found = value(cursor)?;
                flaw = flaw.or(found);
            }
            values
        }
        SUBDOCUMENT => {
            cursor.text()?;
            // The subdocument's options must be an object, because Yjs reads them with JavaScript destructuring.
            if cursor.peek()? != MAP {
                return Err(UpdateError::Kind { what: "subdocument options" });
            }
            return Ok(Read { len: 1, content: Content::Subdocument, flaw: value(cursor)? });
        }
        _ => return Err(UpdateError::Kind { what: "content" }),
    };
    Ok(Read { len, content: Content::Plain, flaw })
}

/// Returns the length in UTF-16 code units. A four-byte UTF-8 character counts as two units.
pub fn utf16_len(text: &str) -> u64 {
    text.bytes().map(|byte| u64::from(byte & 0xc0 != 0x80) + u64::from(byte >= 0xf0)).sum()
}

/// Parses a nested type. Returns the reason, if any, why it must not be stored.
fn parse_nested_type(cursor: &mut Cursor<'_>) -> Result<Option<UpdateError>, UpdateError> {
    const XML_HOOK: u8 = 5;
    match cursor.byte()? {
        // The type codes of array, map, text, XML fragment and XML text. No further bytes follow these codes.
        0 | 1 | 2 | 4 | 6 => Ok(None),
        XML_ELEMENT => cursor.text().map(|_| None),
        // XML hooks are unsupported: Yjs writes a hook name that yrs does not read.
        XML_HOOK => cursor.text().map(|_| Some(UpdateError::Unsupported { what: "XML hook" })),
        // The remaining kinds, such as weak links, exist only in yrs and not in Yjs.
        _ => Err(UpdateError::Unsupported { what: "nested type" }),
    }
}

const UNDEFINED: u8 = 127;
const NULL: u8 = 126;
const INTEGER: u8 = 125;
const FLOAT32: u8 = 124;
const FLOAT64: u8 = 123;
const BIG_INTEGER: u8 = 122;
const FALSE: u8 = 121;
const TRUE: u8 = 120;
const TEXT: u8 = 119;
const MAP: u8 = 118;
const ARRAY: u8 = 117;
const BUFFER: u8 = 116;

/// Number of nesting levels that the parser reads beyond the deepest level that can be stored. A value that is nested
/// too deeply is not stored, but the parser must find its end to keep the rest of the update. No real value comes near
/// this number of levels.
const MAX_READ_NESTING: usize = 1 << 14;

/// An empty map takes about as much memory as this many plain values.
const VALUES_PER_MAP: usize = 4;

/// An array or map that is being read.
#[derive(Clone, Copy, Default)]
struct Open {
    left: u64,
    keyed: bool,
}

/// Parses one value, including nested values. Returns `Ok(Some(error))` if the value can be parsed but is nested too
/// deeply to be stored.
pub fn value(cursor: &mut Cursor<'_>) -> Result<Option<UpdateError>, UpdateError> {
    match read_scalar_or_container_header(cursor)? {
        None => Ok(None),
        Some(entered) => inside(cursor, entered),
    }
}

/// Parses the contents of an array or map, using an explicit stack instead of recursion.
fn inside(cursor: &mut Cursor<'_>, outermost: Open) -> Result<Option<UpdateError>, UpdateError> {
    let mut open = [Open::default(); MAX_UPDATE_NESTING];
    open[0] = outermost;
    let mut depth = 1_usize;
    // Containers beyond the nesting limit, which are parsed only to find their end.
    let mut deeper: Vec<Open> = Vec::new();
    let mut flaw = None;
    loop {
        // Find the innermost open array or map that still expects a value.
        loop {
            let inner = match deeper.last_mut() {
                Some(inner) => inner,
                None => match depth.checked_sub(1).map(|at| &mut open[at]) {
                    Some(inner) => inner,
                    None => return Ok(flaw),
                },
            };
            if inner.left > 0 {
                inner.left -= 1;
                if inner.keyed {
                    cursor.values += 1;
                    cursor.text()?;
                }
                break;
            }
            if deeper.pop().is_none() {
                depth -= 1;
            }
        }
        if let Some(entered) = read_scalar_or_container_header(cursor)? {
            match open.get_mut(depth) {
                Some(slot) => {
                    *slot = entered;
                    depth += 1;
                }
                None => {
                    let too_deep = UpdateError::Nesting { limit: MAX_UPDATE_NESTING };
                    if deeper.len() == MAX_READ_NESTING {
                        return Err(too_deep);
                    }
                    flaw = Some(too_deep);
                    deeper.push(entered);
                }
            }
        }
    }
}

fn read_scalar_or_container_header(cursor: &mut Cursor<'_>) -> Result<Option<Open>, UpdateError> {
    cursor.values += if cursor.peek()? == MAP { VALUES_PER_MAP } else { 1 };
    match cursor.byte()? {
        UNDEFINED | NULL | FALSE | TRUE => {}
        INTEGER => cursor.skip_signed_varint()?,
        FLOAT32 => drop(cursor.bytes(4)?),
        FLOAT64 | BIG_INTEGER => drop(cursor.bytes(8)?),
        TEXT => drop(cursor.text()?),
        BUFFER => {
            let len = cursor.number()?;
            cursor.bytes(len)?;
        }
        MAP => return Ok(Some(Open { left: cursor.count(2)?, keyed: true })),
        ARRAY => return Ok(Some(Open { left: cursor.count(1)?, keyed: false })),
        _ => return Err(UpdateError::Kind { what: "value" }),
    }
    Ok(None)
}

/// Validates JSON text. Checks the bracket depth before running the JSON parser, and adds to `values`.
fn json(text: &str, values: &mut usize) -> Result<(), UpdateError> {
    let (mut depth, mut quoted, mut escaped) = (0_usize, false, false);
    for byte in text.bytes() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if quoted => escaped = true,
            b'"' => quoted = !quoted,
            b'[' | b'{' if !quoted => {
                depth += 1;
                *values += VALUES_PER_MAP;
                if depth > MAX_UPDATE_NESTING {
                    return Err(UpdateError::Nesting { limit: MAX_UPDATE_NESTING });
                }
            }
            b',' | b':' if !quoted => *values += 1,
            b']' | b'}' if !quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    serde_json::from_str::<serde::de::IgnoredAny>(text).map(drop).map_err(|_| UpdateError::Json)
}
