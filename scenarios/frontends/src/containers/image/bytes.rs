//! Digests and compression.

use std::io::{self, BufRead, Read};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use sha2::{Digest, Sha256};

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";

pub(super) fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Returns the digits of a digest, which are safe as the name of a file.
pub(super) fn digits(digest: &str) -> io::Result<&str> {
    let is_valid = |digits: &&str| digits.len() == 64 && digits.bytes().all(|it| it.is_ascii_hexdigit());
    let digits = digest.strip_prefix("sha256:").filter(is_valid);
    digits.ok_or_else(|| io::Error::other(format!("`{digest}` is no SHA-256 digest")))
}

/// A reader that hashes its bytes, and fails beyond a limit.
pub(super) struct Hashed<R> {
    inner: R,
    hash: Sha256,
    count: u64,
    limit: u64,
}

impl<R: Read> Hashed<R> {
    pub(super) fn new(inner: R, limit: u64) -> Hashed<R> {
        Hashed { inner, hash: Sha256::new(), count: 0, limit }
    }

    /// Reads the rest, and compares the digest of all bytes.
    pub(super) fn verify(mut self, expected: Option<&str>) -> io::Result<()> {
        io::copy(&mut self, &mut io::sink())?;
        let found = format!("sha256:{}", hex::encode(self.hash.finalize()));
        match expected.filter(|expected| *expected != found) {
            Some(expected) => {
                Err(io::Error::other(format!("it is damaged: its digest is {found}, not {expected}")))
            }
            None => Ok(()),
        }
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.hash.update(&buffer[..count]);
        self.count += count as u64;
        if self.count > self.limit {
            return Err(io::Error::other(format!("it is larger than the limit of {} MiB", self.limit >> 20)));
        }
        Ok(count)
    }
}

pub(super) fn is_compressed(input: &mut impl BufRead) -> io::Result<bool> {
    input.fill_buf().map(|head| head.starts_with(GZIP) || head.starts_with(ZSTD))
}

/// Decompresses by the first bytes, since Docker's archives name no media types.
pub(super) fn decompressed<'a>(mut input: impl BufRead + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let head = input.fill_buf()?;
    let (is_gzip, is_zstd) = (head.starts_with(GZIP), head.starts_with(ZSTD));
    let input: Box<dyn BufRead + 'a> = Box::new(input);
    Ok(if is_gzip {
        Box::new(MultiGzDecoder::new(input))
    } else if is_zstd {
        Box::new(Zstd { input, frame: FrameDecoder::new() })
    } else {
        input
    })
}

/// A decoder of any number of frames. Podman writes one for each file, and skippable ones.
struct Zstd<'a> {
    input: Box<dyn BufRead + 'a>,
    frame: FrameDecoder,
}

impl Read for Zstd<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            let step = if !self.frame.is_finished() {
                self.frame.decode_blocks(&mut self.input, BlockDecodingStrategy::UptoBlocks(1)).map(drop)
            } else if self.input.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                self.frame.reset(&mut self.input)
            };
            match step {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut self.input.by_ref().take(length.into()), &mut io::sink())?;
                }
                step => step.map_err(io::Error::other)?,
            }
        }
        self.frame.read(buffer)
    }
}
