//! Turns the JAAS file of `-Djava.security.auth.login.config` into the `sasl.jaas.config` of a listener's mechanisms (Kafka: `JaasContext`).

#![forbid(unsafe_code)]

use super::jaas::{self, MODULE, Module, OAUTH, SCRAM};
use std::collections::BTreeMap;

const SECTION: &str = "KafkaServer";
const KERBEROS: &str = "Krb5LoginModule";

/// The mechanisms of a listener in small letters, each with its `sasl.jaas.config`. There are none if the file has no section for brokers.
pub(crate) fn configs_of_listener(
    file: &str,
    listener: &str,
) -> Result<Vec<(&'static str, String)>, String> {
    let sections = jaas::sections(file)?;
    let own = sections.get(&format!("{}.{SECTION}", listener.to_ascii_lowercase()));
    let Some(modules) = own.or_else(|| sections.get(SECTION)) else { return Ok(Vec::new()) };
    let mut configs = Vec::new();
    for module in modules {
        if module.options.values().any(|value| value.contains("${")) {
            return Err("a value refers to a system property of Java, which is not served".into());
        }
        match module.class.as_str() {
            MODULE | SCRAM => {}
            OAUTH => configs.push(("oauthbearer", module.text())),
            class if class.ends_with(KERBEROS) => configs.push(("gssapi", module.text())),
            class => {
                return Err(format!(
                    "the login module {class} is a class of Java, which is not served"
                ));
            }
        }
    }
    for (mechanism, class) in
        [("plain", MODULE), ("scram-sha-256", SCRAM), ("scram-sha-512", SCRAM)]
    {
        let of_class = || modules.iter().filter(|module| module.class == class);
        // The first module that has an option holds.
        let options = of_class().rev().flat_map(|module| module.options.clone());
        let mut options: BTreeMap<String, String> = options.collect();
        // The broker's own credentials may be in the module of another mechanism.
        let login =
            of_class().chain(modules).find(|module| module.options.contains_key("username"));
        let login = login.into_iter().flat_map(|module| module.options.clone());
        options.extend(login.filter(|(name, _)| name == "username" || name == "password"));
        configs.push((mechanism, Module { class: class.to_owned(), options }.text()));
    }
    Ok(configs)
}

#[cfg(test)]
mod tests {
    use super::super::jaas::{PlainUsers, login};
    use super::*;

    fn file() -> String {
        format!(
            "/* brokers */ KafkaServer {{\n {SCRAM} required username=\"admin\" password=\"a\\\\\\\"b\";\n {MODULE} required\n user_alice=\"ä\";\n}};\r\n\
             inner.KafkaServer {{ {MODULE} required user_bob=b; }};\nClient {{ org.example.Other required; }};"
        )
    }

    #[test]
    fn a_listener_gets_its_own_section_or_that_of_all() {
        let of = |listener| BTreeMap::from_iter(configs_of_listener(&file(), listener).unwrap());
        let knows = |listener| {
            let users = PlainUsers::parse(&of(listener)["plain"]).unwrap();
            [users.check("alice", "ä"), users.check("bob", "b")]
        };
        assert_eq!([knows("OUTER"), knows("INNER")], [[Some(true), None], [None, Some(true)]]);
        for mechanism in ["plain", "scram-sha-512"] {
            assert_eq!(login(&of("OUTER")[mechanism]), Ok(("admin".into(), "a\\\"b".into())));
        }
        assert_eq!(configs_of_listener("KafkaClient { };", "OUTER"), Ok(Vec::new()));
        let foreign = configs_of_listener("KafkaServer { org.example.Ldap required; };", "OUTER");
        assert!(foreign.unwrap_err().contains("org.example.Ldap"));
    }

    #[test]
    fn a_file_that_is_cut_off_within_a_section_is_refused() {
        let file = file();
        let (begins, ends) = (file.find('K').unwrap(), file.find("};").unwrap() + 2);
        for (at, _) in file.char_indices().filter(|(at, _)| (begins + 1..ends).contains(at)) {
            assert!(configs_of_listener(&file[..at], "OUTER").is_err(), "{at}");
        }
    }
}
