//! Parses path templates such as `/v1/[rooms/{room}/queues/{queue}]/items/{item}`, and matches paths against them.
//!
//! | syntax | meaning |
//! | --- | --- |
//! | `[…]` | the resource name, which is field 1 of the request |
//! | `{item}` | one segment; outside the brackets, it sets the request field of that name |
//! | `{key...}` | all remaining segments |
//! | `:add` | a verb at the end of the path |

use conclave_proto::status::ApiError;
use percent_encoding::percent_decode_str;

/// The start of every path of this edge.
pub const ROOT: &str = "/v1/";

#[derive(Debug)]
pub struct Template {
    segments: Vec<Segment>,
    /// Number of leading segments that form the resource name.
    resource_segments: usize,
    /// The verb with its colon, or empty.
    verb: String,
}

#[derive(Debug)]
enum Segment {
    Literal(String),
    One(String),
    Rest(String),
}

/// The decoded values in a request's path.
pub struct Bound<'a> {
    pub resource: Option<String>,
    pub fields: Vec<(&'a str, String)>,
}

impl Template {
    pub fn parse(text: &str) -> Result<Template, &'static str> {
        let text = text.strip_prefix(ROOT).ok_or("the path must start with /v1/")?;
        let (path, verb) = text.split_at(text.find(':').unwrap_or(text.len()));
        let (path, resource_segments) = match path.strip_prefix('[').and_then(|path| path.split_once(']')) {
            Some((resource, rest)) => (format!("{resource}{rest}"), resource.split('/').count()),
            None => (path.to_owned(), 0),
        };
        let segments: Vec<Segment> = path.split('/').map(Segment::parse).collect::<Result<_, _>>()?;
        if segments.iter().rev().skip(1).any(|segment| matches!(segment, Segment::Rest(_))) {
            return Err("only the last variable may hold slashes");
        }
        Ok(Template { segments, resource_segments, verb: verb.to_owned() })
    }

    /// True if the template matches a path, which is given as its undecoded segments after [`ROOT`].
    pub fn matches(&self, path: &[&str]) -> bool {
        let takes_rest = matches!(self.segments.last(), Some(Segment::Rest(_)));
        if path.len() < self.segments.len() || (path.len() > self.segments.len() && !takes_rest) {
            return false;
        }
        let Some((last, leading)) = path.split_last() else { return false };
        let Some(last) = last.strip_suffix(&self.verb) else { return false };
        self.segments.iter().zip(leading.iter().chain([&last])).all(|(segment, text)| match segment {
            Segment::Literal(literal) => literal == text,
            Segment::One(_) | Segment::Rest(_) => true,
        })
    }

    /// Decodes the values in a path that the template matches.
    pub fn bind(&self, path: &str) -> Result<Bound<'_>, ApiError> {
        let path = path.strip_prefix(ROOT).and_then(|path| path.strip_suffix(&self.verb)).unwrap_or_default();
        let (mut resource, mut fields) = (Vec::new(), Vec::new());
        for (segment, text) in self.segments.iter().zip(path.splitn(self.segments.len(), '/')) {
            let invalid = |rule| ApiError::field_invalid(segment.variable().unwrap_or("path"), rule);
            let text = percent_decode_str(text).decode_utf8().map_err(|_| invalid("must be percent-encoded UTF-8"))?;
            if resource.len() == self.resource_segments {
                fields.extend(segment.variable().map(|name| (name, text.into_owned())));
            } else if matches!(segment, Segment::One(_)) && text.contains('/') {
                // The resource name would otherwise denote another resource than the path.
                return Err(invalid("must not contain a slash"));
            } else {
                resource.push(text);
            }
        }
        Ok(Bound { resource: self.has_resource().then(|| resource.join("/")), fields })
    }

    pub fn has_verb(&self) -> bool {
        !self.verb.is_empty()
    }

    pub fn has_resource(&self) -> bool {
        self.resource_segments > 0
    }

    /// Returns the variables inside the resource name.
    pub fn resource_variables(&self) -> impl Iterator<Item = &str> {
        self.segments.iter().take(self.resource_segments).filter_map(Segment::variable)
    }

    /// Returns the variables that are request fields.
    pub fn field_variables(&self) -> impl Iterator<Item = &str> {
        self.segments.iter().skip(self.resource_segments).filter_map(Segment::variable)
    }

    /// Returns the path as OpenAPI writes it: `/v1/rooms/{room}/state/{key}:add`.
    pub fn to_openapi(&self) -> String {
        let segments = self.segments.iter().map(|segment| match segment {
            Segment::Literal(literal) => literal.clone(),
            Segment::One(name) | Segment::Rest(name) => format!("{{{name}}}"),
        });
        format!("{ROOT}{}{}", segments.collect::<Vec<_>>().join("/"), self.verb)
    }
}

impl Segment {
    fn parse(text: &str) -> Result<Segment, &'static str> {
        match text.strip_prefix('{').and_then(|text| text.strip_suffix('}')) {
            Some(name) => Ok(match name.strip_suffix("...") {
                Some(name) => Segment::Rest(name.to_owned()),
                None => Segment::One(name.to_owned()),
            }),
            None if text.is_empty() || text.contains(['[', ']', '{', '}']) => {
                Err("a segment must be a word or a {variable}")
            }
            None => Ok(Segment::Literal(text.to_owned())),
        }
    }

    fn variable(&self) -> Option<&str> {
        match self {
            Segment::Literal(_) => None,
            Segment::One(name) | Segment::Rest(name) => Some(name),
        }
    }
}
