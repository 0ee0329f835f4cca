//! Decodes the escapes with which a server can quote a part of a request: those of URLs, JSON and
//! HTML, also nested ones.
//!
//! Servers differ in which characters they escape, so the encodings of a secret cannot be listed.
//! Instead, both the secret and the text are decoded. Tested in `redaction.rs`.

use std::ops::Range;

/// The length of the longest HTML reference, such as `&#x10FFFF;`.
const MAX_REFERENCE_BYTES: usize = 10;

/// A text without escapes, which serves only for comparisons.
pub(super) struct Unescaped {
    /// One ASCII character per decoded byte.
    text: String,
    /// The offset in the original text at which each decoded byte starts, and then its length.
    starts: Vec<usize>,
}

impl Unescaped {
    pub(super) fn new(original: &str) -> Self {
        let (mut bytes, mut starts) = (Vec::new(), Vec::new());
        for (offset, byte) in original.bytes().enumerate() {
            bytes.push(byte);
            starts.push(offset);
            while let Some((length, decoded)) = final_escape(&bytes) {
                let kept = bytes.len() - length;
                let start = starts[kept];
                bytes.splice(kept.., decoded);
                starts.truncate(kept);
                starts.resize(bytes.len(), start);
            }
        }
        starts.push(original.len());
        // A query has `+` for a space. Percent-encoded bytes need not be UTF-8, so the high bit is
        // dropped. At worst, that redacts a text which only resembles a secret.
        let fold = |byte| char::from(if byte == b'+' { b' ' } else { byte & 0x7f });
        let text = bytes.into_iter().map(fold).collect();
        Self { text, starts }
    }

    /// Returns the number of decoded bytes.
    pub(super) fn len(&self) -> usize {
        self.text.len()
    }

    /// Returns the ranges of the original text that decode to `part`.
    pub(super) fn find<'a>(&'a self, part: &'a Self) -> impl Iterator<Item = Range<usize>> + 'a {
        let found = self.text.match_indices(&part.text);
        found.map(|(start, text)| self.starts[start]..self.starts[start + text.len()])
    }
}

/// Returns the length and the meaning of the escape that ends `bytes`, if there is one.
fn final_escape(bytes: &[u8]) -> Option<(usize, Vec<u8>)> {
    let (length, code) = match bytes {
        [.., b'%', high, low] => return Some((3, hex::decode([*high, *low]).ok()?)),
        [.., b'\\', byte @ (b'/' | b'"' | b'\\')] => return Some((2, vec![*byte])),
        [.., b'\\', b'u', a, b, c, d] => (6, number(&[*a, *b, *c, *d], 16)?),
        [.., b';'] => {
            let mut last = bytes.iter().rev().take(MAX_REFERENCE_BYTES);
            let length = last.position(|byte| *byte == b'&')? + 1;
            let name = &bytes[bytes.len() - length + 1..bytes.len() - 1];
            (length, html_reference(name)?)
        }
        _ => return None,
    };
    Some((length, char::from_u32(code)?.to_string().into_bytes()))
}

/// Returns the code point of the reference `&{name};`.
fn html_reference(name: &[u8]) -> Option<u32> {
    let character = match name {
        [b'#', b'x' | b'X', digits @ ..] => return number(digits, 16),
        [b'#', digits @ ..] => return number(digits, 10),
        b"amp" => '&',
        b"apos" => '\'',
        b"gt" => '>',
        b"lt" => '<',
        b"quot" => '"',
        _ => return None,
    };
    Some(character.into())
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()
}
