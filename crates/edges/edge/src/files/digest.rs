//! Checks the checksums that a request states for its body, and states those of a file (RFC 9530, 3230 and 1864).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_proto::status::ApiError;
use conclave_proto::v1::File;
use http::HeaderMap;
use sha2::digest::DynDigest;

const MD5_HEADER: &str = "content-md5";
const HEADERS: [&str; 4] = [MD5_HEADER, "content-digest", "repr-digest", "digest"];
const RULE: &str = "must have a checksum in base64 by sha-256, sha-512 or md5, such as sha-256=:VALUE:";
/// Each costs a pass over the body.
const MAX_CHECKS: usize = 6;

/// The stated checksums, and those of the body so far.
pub struct Digests(Vec<Check>);

struct Check {
    header: &'static str,
    stated: Vec<u8>,
    hasher: Box<dyn DynDigest + Send + Sync>,
}

impl Digests {
    /// Refuses a header of which nothing can be checked, because its sender relies on a check.
    pub fn stated_in(headers: &HeaderMap) -> Result<Digests, ApiError> {
        let mut checks = Vec::new();
        for header in HEADERS.into_iter().filter(|header| headers.contains_key(*header)) {
            let invalid = || {
                ApiError::field_invalid(header, if header == MD5_HEADER { "must be 16 bytes in base64" } else { RULE })
            };
            let before = checks.len();
            for member in headers.get_all(header).iter().flat_map(|line| line.to_str().unwrap_or_default().split(',')) {
                let (algorithm, value) =
                    if header == MD5_HEADER { ("md5", member) } else { member.split_once('=').ok_or_else(invalid)? };
                let Some(hasher) = hasher(algorithm) else { continue };
                let value = value.split(';').next().unwrap_or_default().trim().trim_matches(':');
                let stated = STANDARD.decode(value).ok().filter(|stated| stated.len() == hasher.output_size());
                checks.push(Check { header, stated: stated.ok_or_else(invalid)?, hasher });
            }
            if checks.len() == before {
                return Err(invalid());
            }
            if checks.len() > MAX_CHECKS {
                return Err(ApiError::too_large(header, MAX_CHECKS, checks.len()));
            }
        }
        Ok(Digests(checks))
    }

    pub fn update(&mut self, data: &[u8]) {
        self.0.iter_mut().for_each(|check| check.hasher.update(data));
    }

    pub fn verify(self) -> Result<(), ApiError> {
        for Check { header, stated, mut hasher } in self.0 {
            let mut found = vec![0; stated.len()];
            if hasher.finalize_into_reset(&mut found).is_err() || found != stated {
                return Err(ApiError::field_invalid(
                    header,
                    "is not the checksum of the body that arrived: send it again",
                ));
            }
        }
        Ok(())
    }
}

/// Returns the value of the header `Repr-Digest`, which covers the whole file also in the answer for a range.
pub fn of_file(file: &File) -> String {
    let sha256 = hex::decode(&file.sha256).ok().filter(|bytes| !bytes.is_empty());
    let sha256 = sha256.map(|bytes| format!("sha-256=:{}:, ", STANDARD.encode(bytes))).unwrap_or_default();
    format!("{sha256}crc32c=:{}:", STANDARD.encode(file.crc32c.to_be_bytes()))
}

fn hasher(algorithm: &str) -> Option<Box<dyn DynDigest + Send + Sync>> {
    match algorithm.trim().to_ascii_lowercase().as_str() {
        "sha-256" => Some(Box::<sha2::Sha256>::default()),
        "sha-512" => Some(Box::<sha2::Sha512>::default()),
        "md5" => Some(Box::<md5::Md5>::default()),
        _ => None,
    }
}
