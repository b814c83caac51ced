//! Parses `sasl.jaas.config`, which has the users of SASL/PLAIN and the broker's own credentials. Kafka's class for this is `JaasConfig`.
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret" user_bob="public";
//! ```

#![forbid(unsafe_code)]

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
use std::iter::Peekable;
use std::str::Chars;
use subtle::ConstantTimeEq;

/// The class that has the users. What follows are its options.
pub(super) const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
/// The class that has the broker's own password for SCRAM.
pub(super) const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
/// The class whose options say how the issuer of tokens is reached.
pub(super) const OAUTH: &str =
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// Passwords by the names of users.
#[derive(Clone, Default)]
pub(super) struct PlainUsers(BTreeMap<String, String>);

/// Passwords stay out of logs.
impl Debug for PlainUsers {
    fn fmt(&self, to: &mut Formatter<'_>) -> fmt::Result {
        to.debug_set().entries(self.0.keys()).finish()
    }
}

impl PlainUsers {
    /// An error says nothing of what is in the text, since it has passwords.
    pub(super) fn parse(text: &str) -> Result<PlainUsers, String> {
        let options = options(text, &[MODULE])?.into_iter();
        // Other options are for connections to other brokers.
        let users = options
            .filter_map(|(option, value)| Some((option.strip_prefix("user_")?.to_owned(), value)));
        Ok(PlainUsers(users.collect()))
    }

    /// `None` if there is no such user.
    pub(super) fn check(&self, name: &str, password: &str) -> Option<bool> {
        Some(self.0.get(name)?.as_bytes().ct_eq(password.as_bytes()).into())
    }
}

/// The name and the password by which the broker logs in at other nodes.
pub(super) fn login(text: &str) -> Result<(String, String), String> {
    let mut options = options(text, &[SCRAM, MODULE])?;
    let mut take = |name| options.remove(name).ok_or_else(|| format!("it has no {name}"));
    Ok((take("username")?, take("password")?))
}

/// The options of the only login module of a setting, which has to be one of these.
pub(super) fn options(text: &str, classes: &[&str]) -> Result<BTreeMap<String, String>, String> {
    let mut tokens = Tokens(text.chars().peekable());
    let class = tokens.word().ok_or("it names no login module")?;
    if !classes.contains(&class.as_str()) {
        let served = classes.join(" or ");
        return Err(format!("the login module {class} is not served: {served} is"));
    }
    let module = Module::parse(class, &mut tokens)?;
    match tokens.next() {
        None => Ok(module.options),
        Some(_) => Err("only one login module is served".to_owned()),
    }
}

/// A login module.
pub(super) struct Module {
    pub(super) class: String,
    /// The last of two with one name holds.
    pub(super) options: BTreeMap<String, String>,
}

impl Module {
    /// Reads what follows the name of its class.
    fn parse(class: String, tokens: &mut Tokens<'_>) -> Result<Module, String> {
        let flag = tokens.word().unwrap_or_default().to_ascii_lowercase();
        if !FLAGS.contains(&flag.as_str()) {
            return Err(format!("`required` has to follow {class}"));
        }
        let mut options = BTreeMap::new();
        loop {
            let option = match tokens.next() {
                Some(Token::Sign(';')) => return Ok(Module { class, options }),
                Some(Token::Word(option)) => option,
                _ => return Err("a semicolon has to end it".to_owned()),
            };
            let (sign, value) = (tokens.next(), tokens.word());
            let value = value.filter(|_| matches!(sign, Some(Token::Sign('='))));
            let value = value.ok_or_else(|| {
                format!("{option} has no value, or one that needs quotation marks: {option}=\"…\"")
            })?;
            options.insert(option, value);
        }
    }

    /// As `sasl.jaas.config` has it.
    pub(super) fn text(&self) -> String {
        let quoted = |text: &str| {
            text.replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n")
                .replace('\r', "\\r")
        };
        let options = self
            .options
            .iter()
            .map(|(name, value)| format!(" \"{}\"=\"{}\"", quoted(name), quoted(value)));
        format!("{} required{};", self.class, options.collect::<String>())
    }
}

/// The login modules of each section of a JAAS file.
pub(super) fn sections(text: &str) -> Result<BTreeMap<String, Vec<Module>>, String> {
    let mut tokens = Tokens(text.trim_start_matches('\u{feff}').chars().peekable());
    let mut sections = BTreeMap::new();
    while let Some(first) = tokens.next() {
        let (Token::Word(name), Some(Token::Sign('{'))) = (first, tokens.next()) else {
            return Err("a section begins as `KafkaServer {`".to_owned());
        };
        let mut modules = Vec::new();
        let end = loop {
            match tokens.next() {
                Some(Token::Word(class)) => modules.push(Module::parse(class, &mut tokens)?),
                other => break (other, tokens.next()),
            }
        };
        if !matches!(end, (Some(Token::Sign('}')), Some(Token::Sign(';')))) {
            return Err(format!("`}};` has to end the section {name}"));
        }
        sections.insert(name, modules);
    }
    Ok(sections)
}

enum Token {
    /// With or without quotation marks.
    Word(String),
    /// Any other character. A number is one too: as a value it needs quotation marks.
    Sign(char),
}

/// Splits a text into tokens as Java's `StreamTokenizer` does for Kafka.
struct Tokens<'a>(Peekable<Chars<'a>>);

impl Tokens<'_> {
    fn word(&mut self) -> Option<String> {
        match self.next()? {
            Token::Word(word) => Some(word),
            Token::Sign(_) => None,
        }
    }

    fn next(&mut self) -> Option<Token> {
        loop {
            match self.0.next()? {
                '\0'..=' ' => {}
                '/' => self.skip_comment(),
                quote @ ('"' | '\'') => return Some(Token::Word(self.quoted(quote))),
                first if is_letter(first) => {
                    let mut word = String::from(first);
                    let is_inner =
                        |next: &char| is_letter(*next) || matches!(next, '0'..='9' | '.' | '-');
                    while let Some(next) = self.0.next_if(is_inner) {
                        word.push(next);
                    }
                    return Some(Token::Word(word));
                }
                other => return Some(Token::Sign(other)),
            }
        }
    }

    /// To the end of the line, or of `/* … */`.
    fn skip_comment(&mut self) {
        if self.0.next_if_eq(&'*').is_none() {
            self.0.by_ref().find(|character| matches!(character, '\n' | '\r'));
            return;
        }
        let mut last = ' ';
        self.0
            .by_ref()
            .find(|character| std::mem::replace(&mut last, *character) == '*' && *character == '/');
    }

    fn quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(character) = self.0.next_if(|next| !matches!(next, '\n' | '\r')) {
            match character {
                '\\' => text.extend(self.escaped()),
                end if end == quote => break,
                other => text.push(other),
            }
        }
        text
    }

    /// The character that a backslash and what is behind it stand for, as in C.
    fn escaped(&mut self) -> Option<char> {
        let character = self.0.next()?;
        Some(match character {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            '0'..='7' => {
                let digits_max = if character < '4' { 2 } else { 1 };
                let mut code = character.to_digit(8)?;
                for _ in 0..digits_max {
                    let Some(next) = self.0.next_if(|next| next.is_digit(8)) else { break };
                    code = code * 8 + next.to_digit(8)?;
                }
                char::from_u32(code)?
            }
            other => other,
        })
    }
}

fn is_letter(character: char) -> bool {
    matches!(character, 'a'..='z' | 'A'..='Z' | '_' | '$' | '\u{a0}'..)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(options: &str) -> Result<PlainUsers, String> {
        PlainUsers::parse(&format!("{MODULE} {options}"))
    }

    #[test]
    fn users_are_read_as_kafka_reads_them() {
        let options = r#"REQUIRED username="admin" password='x' user_admin="a b;c" // user_no=a
            user_al-ice=secret1 /* user_no=b * / **/ "user_b"="q\"\\\101\q" user_ß=größe ;"#;
        let users = parsed(options).unwrap();
        for (name, password) in
            [("admin", "a b;c"), ("al-ice", "secret1"), ("b", "q\"\\Aq"), ("ß", "größe")]
        {
            assert_eq!(users.check(name, password), Some(true), "{name}");
            assert_eq!(users.check(name, "x"), Some(false), "{name}");
        }
        assert_eq!(users.check("no", "a"), None);
        assert!(!format!("{users:?}").contains("secret1"), "a log would show passwords");
    }

    #[test]
    fn what_kafka_does_not_take_is_refused_without_showing_a_password() {
        for options in [
            "required user_a=123;",
            "required user_a=secret/b;",
            "required user_a=\"secret\"",
            "user_a=secret;",
            "required user_a;",
            "required user_a=secret; x required;",
            "required user_a=\"secret\nb\";",
            "",
        ] {
            let error = parsed(options).unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
        assert!(PlainUsers::parse("org.example.Module required;").is_err());
    }
}
