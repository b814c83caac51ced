//! The subject of a certificate as Kafka's `DefaultKafkaPrincipalBuilder` names it: in the spelling of Java's `X500Principal.getName`,
//! which is that of RFC 2253.
//!
//! ```text
//! Certificate ─▶ TBSCertificate ─▶ subject: Name ─▶ sets of attributes, the last one first ─▶ CN=alice,O=Example
//! ```
//!
//! Any other spelling is another user for rules (ACLs), so every detail is Java's.

#![forbid(unsafe_code)]

use std::fmt::Write;
use x509_cert::Certificate;
use x509_cert::der::Decode;

/// Names of attributes in RFC 2253, by the bytes of their object identifiers. Others are written as numbers.
const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
];

/// Characters that have a backslash before them.
const ESCAPED: &str = ",=+<>#;\"\\";

/// Tags of DER (X.690).
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const OBJECT_IDENTIFIER: u8 = 6;
const UTF8_STRING: u8 = 12;
const PRINTABLE_STRING: u8 = 19;
const TELETEX_STRING: u8 = 20;
const IA5_STRING: u8 = 22;
const GENERAL_STRING: u8 = 27;
const BMP_STRING: u8 = 30;
/// The version of a certificate, which version 1 leaves out.
const VERSION: u8 = 0xa0;
/// Behind serial number, algorithm, issuer and validity.
const SUBJECT: usize = 4;

/// The subject of a certificate. `None` if it cannot be read.
pub(super) fn subject(certificate: &[u8]) -> Option<String> {
    written(fields(certificate)?.get(SUBJECT)?.expect(SEQUENCE)?)
}

/// The public key of a certificate, with its algorithm.
pub(super) fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    Some(fields(certificate)?.get(SUBJECT + 1)?.whole)
}

/// Whether a certificate is of X.509 version 1, which has no extensions.
pub(super) fn is_version_1(certificate: &[u8]) -> bool {
    to_be_signed(certificate).is_some_and(|fields| fields.first() != Some(&VERSION))
}

/// What a certificate says, from its serial number on.
fn fields(certificate: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut fields = elements(to_be_signed(certificate)?)?;
    if fields.first()?.tag == VERSION {
        fields.remove(0);
    }
    Some(fields)
}

fn to_be_signed(certificate: &[u8]) -> Option<&[u8]> {
    let (certificate, _) = Element::read(certificate)?;
    Element::read(certificate.expect(SEQUENCE)?)?.0.expect(SEQUENCE)
}

/// The subject as earlier versions wrote it: rules may have been stored with it.
pub(super) fn former_subject(certificate: &[u8]) -> Option<String> {
    Some(Certificate::from_der(certificate).ok()?.tbs_certificate.subject.to_string())
}

/// Whether a name looks like the subject of a certificate as only earlier versions wrote it: with a word where Java has numbers.
pub(crate) fn is_former_spelling(name: &str) -> bool {
    let words = name.split([',', '+']).filter_map(|field| Some(field.split_once('=')?.0));
    let is_word =
        |word: &&str| !word.is_empty() && word.bytes().all(|letter| letter.is_ascii_uppercase());
    let (known, others): (Vec<&str>, Vec<&str>) =
        words.filter(is_word).partition(|word| KEYWORDS.iter().any(|(_, keyword)| keyword == word));
    !known.is_empty() && !others.is_empty()
}

fn written(name: &[u8]) -> Option<String> {
    let mut sets = elements(name)?;
    sets.reverse();
    let sets = sets.iter().map(|set| {
        let attributes = elements(set.expect(SET)?)?;
        let attributes: Option<Vec<String>> = attributes.iter().map(attribute).collect();
        Some(attributes?.join("+"))
    });
    Some(sets.collect::<Option<Vec<String>>>()?.join(","))
}

fn attribute(attribute: &Element<'_>) -> Option<String> {
    let (kind, rest) = Element::read(attribute.expect(SEQUENCE)?)?;
    let (value, _) = Element::read(rest)?;
    let kind = kind.expect(OBJECT_IDENTIFIER)?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == kind).map(|(_, keyword)| *keyword);
    Some(match (keyword, value.text()) {
        (Some(keyword), Some(text)) => format!("{keyword}={}", escaped(&text)),
        (Some(keyword), None) => format!("{keyword}={}", value.hex()),
        (None, _) => format!("{}={}", numbers(kind)?, value.hex()),
    })
}

/// An object identifier with dots.
fn numbers(identifier: &[u8]) -> Option<String> {
    let (mut written, mut number) = (String::new(), 0_u128);
    for byte in identifier {
        // Numbers of more than 128 bits are no longer than a UUID, and nobody has them.
        number = number.checked_mul(128)? + u128::from(byte & 0x7f);
        if byte & 0x80 != 0 {
            continue;
        }
        let _ = match (written.is_empty(), number) {
            // The first two are one.
            (true, 0..80) => write!(written, "{}.{}", number / 40, number % 40),
            (true, _) => write!(written, "2.{}", number - 80),
            (false, _) => write!(written, ".{number}"),
        };
        number = 0;
    }
    Some(written)
}

fn escaped(text: &str) -> String {
    let is_space = |character: char| matches!(character, ' ' | '\r');
    let inner = text.trim_start_matches(is_space);
    let first = text.len() - inner.len();
    let last = first + inner.trim_end_matches(is_space).len();
    let mut escaped = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        if ESCAPED.contains(character) || !(first..last).contains(&at) {
            escaped.push('\\');
        }
        match character {
            '\0' => escaped.push_str("\\00"),
            other => escaped.push(other),
        }
    }
    escaped
}

/// One element of DER. The certificate was verified before, so its lengths are right; a wrong one is found all the same.
struct Element<'a> {
    tag: u8,
    content: &'a [u8],
    whole: &'a [u8],
}

impl<'a> Element<'a> {
    /// The first element, and what is behind it.
    fn read(bytes: &'a [u8]) -> Option<(Element<'a>, &'a [u8])> {
        let (&tag, rest) = bytes.split_first()?;
        let (&length, rest) = rest.split_first()?;
        let (length, rest) = match length {
            0..0x80 => (usize::from(length), rest),
            _ => {
                let (length, rest) = rest.split_at_checked(usize::from(length & 0x7f))?;
                let add =
                    |sum: usize, byte: &u8| sum.checked_mul(256)?.checked_add(usize::from(*byte));
                (length.iter().try_fold(0, add)?, rest)
            }
        };
        let (content, rest) = rest.split_at_checked(length)?;
        let whole = bytes.get(..bytes.len() - rest.len())?;
        Some((Element { tag, content, whole }, rest))
    }

    fn expect(&self, tag: u8) -> Option<&'a [u8]> {
        (self.tag == tag).then_some(self.content)
    }

    /// The value, if it is of a type that Java takes for text.
    fn text(&self) -> Option<String> {
        Some(match self.tag {
            UTF8_STRING => String::from_utf8_lossy(self.content).into_owned(),
            // Java reads all of these as Latin-1, each byte of which is the character of its number.
            PRINTABLE_STRING | TELETEX_STRING | IA5_STRING | GENERAL_STRING => {
                self.content.iter().map(|byte| char::from(*byte)).collect()
            }
            BMP_STRING => {
                let units = self.content.chunks_exact(2);
                let units = units
                    .map(|pair| pair.iter().fold(0, |unit, byte| unit << 8 | u16::from(*byte)));
                String::from_utf16_lossy(&units.collect::<Vec<u16>>())
            }
            _ => return None,
        })
    }

    fn hex(&self) -> String {
        let digits = self.whole.iter().map(|byte| format!("{byte:02x}"));
        std::iter::once("#".to_owned()).chain(digits).collect()
    }
}

/// All elements, one behind the other.
fn elements(mut bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (element, rest) = Element::read(bytes)?;
        all.push(element);
        bytes = rest;
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_earlier_versions_are_told_from_javas() {
        assert!(is_former_spelling("EMAIL=a@b.c,CN=alice,O=Ex"));
        for java in
            ["1.2.840.113549.1.9.1=#16056140622e63,CN=alice", "CN=a\\=b,DC=com", "alice", "X=1"]
        {
            assert!(!is_former_spelling(java), "{java}");
        }
    }

    #[test]
    fn names_are_written_as_java_does() {
        // Names in DER, and what getName of JDK 25 makes of each.
        for (name, java) in [
            (
                "302f310b30090603550406130244453110300e060355040a0c074578616d706c65310e300c06035504030c05616c696365",
                "CN=alice,O=Example,C=DE",
            ),
            (
                "3033310b3009060355040a0c024578310e300c06035504030c05616c6963653114301206092a864886f70d01090116056140622e63",
                "1.2.840.113549.1.9.1=#16056140622e63,CN=alice,O=Ex",
            ),
            (
                "305131133011060a0992268993f22c6401191603636f6d3111300f060a0992268993f22c6401010c0161310a3008060355040513\
                 0131311b301906146983f09da7ebcfdee0c7a1a7b2c0948cc8f9d7760c0178",
                "2.25.329800735698586629295641978511506172918=#0c0178,2.5.4.5=#130131,UID=a,DC=com",
            ),
            (
                "303c3114300806035504030c0162300806035504030c016131243008060355040a130178300806035504080c0179300e06092a86\
                 4886f70d01090116017a",
                "O=x+ST=y+1.2.840.113549.1.9.1=#16017a,CN=b+CN=a",
            ),
            (
                "30223120301e06035504030c1720612c20623d632b643c653e6623673b6822695c6a200d",
                "CN=\\ a\\, b\\=c\\+d\\<e\\>f\\#g\\;h\\\"i\\\\j\\ \\\r",
            ),
            ("3018310b300906035504030c02202031093007060355040a0c00", "O=,CN=\\ \\ "),
            ("3010310e300c06035504030c056100620a63", "CN=a\\00b\nc"),
            (
                "303c3113301106035504031e0a0067007200f600df0065310e300c060355040a14056772f6df653115301306035504080c0c6772\
                 c3b6c39f6520f09f9880",
                "ST=größe 😀,O=größe,CN=größe",
            ),
            (
                "301b310d300b06035504031c0400000061310a3008060355040a120131",
                "O=#120131,CN=#1c0400000061",
            ),
            ("3000", ""),
        ] {
            let bytes =
                (0..name.len()).step_by(2).map(|at| u8::from_str_radix(&name[at..at + 2], 16));
            let bytes: Vec<u8> = bytes.map(Result::unwrap).collect();
            let (name, _) = Element::read(&bytes).unwrap();
            assert_eq!(written(name.content).as_deref(), Some(java));
            // What is cut short is no name, and no panic.
            (0..bytes.len()).for_each(|end| drop(written(&bytes[..end])));
        }
    }
}
