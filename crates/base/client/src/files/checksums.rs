//! Computes the size and the checksums that describe a file's content.

use conclave_proto::v1::File;
use ring::digest::{Context, SHA256};

/// The size and checksums of the bytes seen so far.
#[derive(Clone)]
pub struct Checksums {
    pub size_bytes: u64,
    pub crc32c: u32,
    sha256: Context,
}

impl Default for Checksums {
    fn default() -> Self {
        Checksums { size_bytes: 0, crc32c: 0, sha256: Context::new(&SHA256) }
    }
}

impl Checksums {
    pub fn update(&mut self, data: &[u8]) {
        self.size_bytes += data.len() as u64;
        self.crc32c = crc32c::crc32c_append(self.crc32c, data);
        self.sha256.update(data);
    }

    /// Returns the SHA-256 in lower-case hex.
    pub fn sha256(&self) -> String {
        hex::encode(self.sha256.clone().finish())
    }

    /// True if the bytes are the content of `file`. The SHA-256 counts only if the file has one.
    pub fn matches(&self, file: &File) -> bool {
        (self.size_bytes, self.crc32c) == (file.size_bytes, file.crc32c)
            && (file.sha256.is_empty() || file.sha256 == self.sha256())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_give_the_standard_checksums_of_the_whole() {
        let mut checksums = Checksums::default();
        checksums.update(b"1234");
        checksums.update(b"56789");
        assert_eq!(checksums.sha256(), "15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225");
        let file = File { size_bytes: 9, crc32c: 0xe306_9283, ..Default::default() };
        assert!(checksums.matches(&file));
        assert!(!checksums.matches(&File { sha256: "00".repeat(32), ..file }));
    }
}
