//! Compresses the files of a repository, and adds a checksum or encrypts them. Both also cover the file's name.

use anyhow::{Context, Result, anyhow, ensure};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// Maximum size of a file's content, far above that of the largest part and of the cluster table.
pub const MAX_CONTENT_BYTES: usize = 32 << 20;
/// The secret is not stretched, so it must be too long to guess.
const MIN_SECRET_BYTES: usize = 32;
const COMPRESSION_LEVEL: i32 = 1;

/// The key of a repository.
pub struct Key {
    digests: hmac::Key,
    cipher: Option<LessSafeKey>,
}

impl Key {
    /// Returns the key of a repository without encryption.
    pub fn none() -> Key {
        Key { digests: hmac::Key::new(hmac::HMAC_SHA256, b"conclave backup 1"), cipher: None }
    }

    pub fn from_secret(secret: &str) -> Result<Key> {
        ensure!(
            secret.len() >= MIN_SECRET_BYTES,
            "the key must have at least {MIN_SECRET_BYTES} characters: make one with `openssl rand -hex 32`"
        );
        let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let digests = hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&secret, b"conclave backup digests 1").as_ref());
        let cipher = UnboundKey::new(&CHACHA20_POLY1305, hmac::sign(&secret, b"conclave backup cipher 1").as_ref());
        Ok(Key { digests, cipher: Some(LessSafeKey::new(cipher.expect("a key of 32 bytes"))) })
    }

    pub(crate) fn encrypts(&self) -> bool {
        self.cipher.is_some()
    }

    /// Returns a hash in hex, which reveals nothing without the key.
    pub(crate) fn digest(&self, purpose: &str, data: &[u8]) -> String {
        hex::encode(self.tag(purpose, data))
    }

    pub(crate) fn seal(&self, name: &str, content: &[u8]) -> Result<Vec<u8>> {
        ensure!(content.len() <= MAX_CONTENT_BYTES, "{name} would exceed {MAX_CONTENT_BYTES} bytes");
        let mut data = zstd::bulk::compress(content, COMPRESSION_LEVEL)?;
        let Some(cipher) = &self.cipher else {
            let checksum = self.tag(name, &data);
            data.extend_from_slice(checksum.as_ref());
            return Ok(data);
        };
        let mut nonce = [0; NONCE_LEN];
        getrandom::fill(&mut nonce)?;
        let sealed = cipher.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name), &mut data);
        sealed.map_err(|_| anyhow!("{name} cannot be encrypted"))?;
        data.extend_from_slice(&nonce);
        Ok(data)
    }

    pub(crate) fn open(&self, name: &str, mut data: Vec<u8>) -> Result<Vec<u8>> {
        let packed =
            self.check(name, &mut data).with_context(|| format!("{name} is damaged: its checksum is wrong"))?;
        let size = zstd::zstd_safe::get_frame_content_size(packed).ok().flatten();
        let size = size.filter(|size| *size <= MAX_CONTENT_BYTES as u64);
        let size = size.with_context(|| format!("{name} is damaged: it may exceed {MAX_CONTENT_BYTES} bytes"))?;
        zstd::bulk::decompress(packed, size as usize)
            .with_context(|| format!("{name} is damaged: it does not unpack to the {size} bytes that it states"))
    }

    fn check<'a>(&self, name: &str, data: &'a mut [u8]) -> Option<&'a [u8]> {
        let Some(cipher) = &self.cipher else {
            let (packed, checksum) = data.split_last_chunk::<32>()?;
            return (self.tag(name, packed).as_ref() == checksum).then_some(packed);
        };
        let (sealed, nonce) = data.split_last_chunk_mut::<NONCE_LEN>()?;
        Some(cipher.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(name), sealed).ok()?)
    }

    fn tag(&self, purpose: &str, data: &[u8]) -> hmac::Tag {
        let mut context = hmac::Context::with_key(&self.digests);
        for piece in [purpose.as_bytes(), &[0], data] {
            context.update(piece);
        }
        context.sign()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_cut_and_other_name_is_noticed() {
        for key in [Key::none(), Key::from_secret(&"k".repeat(32)).unwrap()] {
            let sealed = key.seal("a", b"content").unwrap();
            assert_eq!(key.open("a", sealed.clone()).unwrap(), b"content");
            assert!(key.open("b", sealed.clone()).is_err());
            for bit in 0..sealed.len() * 8 {
                let mut flipped = sealed.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert!(key.open("a", flipped).is_err() && key.open("a", sealed[..bit / 8].to_vec()).is_err());
            }
        }
    }

    #[test]
    fn file_that_unpacks_to_more_than_it_states_or_than_the_limit_is_refused() {
        let pack = |bytes| zstd::bulk::compress(&vec![0; bytes], 1).unwrap();
        let huge = pack(MAX_CONTENT_BYTES + 1);
        for (mut data, reason) in [([pack(9), huge.clone()].concat(), "9 bytes that it states"), (huge, "may exceed")] {
            let checksum = Key::none().tag("a", &data);
            data.extend_from_slice(checksum.as_ref());
            assert!(Key::none().open("a", data).unwrap_err().to_string().contains(reason));
        }
    }
}
