//! Replaces `${provider:path:key}` in values, with Kafka's providers for variables, files and directories (Kafka: `ConfigTransformer`).
//!
//! Kafka leaves a reference as it is if the provider has no value for it. Here that stops the start, since the reference would become a password.

#![forbid(unsafe_code)]

use super::listeners::list;
use super::{Given, text};
use crate::configs::Provided;
use std::path::{Component, Path, PathBuf};

const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Whether a setting says which providers there are.
pub(super) fn reads(name: &str) -> bool {
    name == "config.providers" || name.starts_with("config.providers.")
}

/// The settings with the values of their providers. `variable` reads the environment.
pub(super) fn resolve(
    given: &Given,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(Given, Provided), String> {
    let providers: Vec<&str> =
        list(given.get("config.providers").map_or("", String::as_str)).collect();
    let (mut resolved, mut provided) = (Given::new(), Provided::default());
    for (name, value) in given {
        let (mut whole, mut rest) = (String::new(), value.as_str());
        while let Some((before, (reference, after))) =
            rest.split_once("${").and_then(|(before, from)| Some((before, from.split_once('}')?)))
        {
            let written = format!("${{{reference}}}");
            whole.push_str(before);
            match reference.split_once(':').filter(|(provider, _)| providers.contains(provider)) {
                Some((provider, place)) => {
                    let found = look_up(given, provider, place, &variable);
                    let found = found.map_err(|why| format!("{name}: {written}: {why}"))?;
                    whole.push_str(&found);
                    provided.add(name, &found, written);
                }
                None => whole.push_str(&written),
            }
            rest = after;
        }
        resolved.insert(name.clone(), whole + rest);
    }
    Ok((resolved, provided))
}

fn look_up(
    given: &Given,
    provider: &str,
    place: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<String, String> {
    let setting = |end: &str| {
        given.get(&format!("config.providers.{provider}.{end}")).map(|value| value.trim())
    };
    let class =
        setting("class").ok_or_else(|| format!("config.providers.{provider}.class is missing"))?;
    let (path, key) = place.split_once(':').unwrap_or(("", place));
    let read = |path: &Path| {
        std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
    };
    match class.strip_prefix(PACKAGE) {
        Some("EnvVarConfigProvider") if path.is_empty() => {
            let pattern = setting("param.allowlist.pattern").unwrap_or(".*");
            let allowed = regex_lite::Regex::new(&format!("^(?:{pattern})$"));
            if !allowed.map_err(|error| format!("allowlist.pattern: {error}"))?.is_match(key) {
                return Err("allowlist.pattern does not allow this variable".into());
            }
            variable(key).ok_or_else(|| "the variable is not set".into())
        }
        Some("EnvVarConfigProvider") => Err("a variable has no path".into()),
        Some("FileConfigProvider") => {
            let lines = text::parse(&read(&allowed(path, setting("param.allowed.paths"))?)?)?;
            let found = lines.into_iter().rfind(|(name, _)| name == key);
            found.map(|(_, value)| value).ok_or_else(|| "the file has no such key".into())
        }
        Some("DirectoryConfigProvider") if !key.contains('/') => {
            let content = read(&allowed(path, setting("param.allowed.paths"))?.join(key))?;
            String::from_utf8(content).map_err(|_| "the file is not in UTF-8".into())
        }
        Some("DirectoryConfigProvider") => Err("the name of a file has no slash".into()),
        _ => Err(format!(
            "{class} is a class of Java, which is not served; Kafka's providers for variables, files and directories are"
        )),
    }
}

/// The path, if `allowed.paths` is missing or has it (Kafka: `AllowedPaths`).
fn allowed(path: &str, allowed: Option<&str>) -> Result<PathBuf, String> {
    let Some(allowed) = allowed.filter(|allowed| !allowed.is_empty()) else {
        return Ok(path.into());
    };
    let mut normal = PathBuf::new();
    for component in Path::new(path).components() {
        match component {
            Component::ParentDir => _ = normal.pop(),
            other => normal.push(other),
        }
    }
    match list(allowed).any(|start| normal.starts_with(start)) {
        true => Ok(normal),
        false => Err("allowed.paths does not have this path".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_get_their_values_or_stop_the_start() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("secrets"), "word = of-file\n").unwrap();
        let home = dir.path().display();
        let resolved = |value: &str| {
            let file = format!(
                "config.providers=env, file,dir,vault\nconfig.providers.env.class={PACKAGE}EnvVarConfigProvider\n\
                 config.providers.env.param.allowlist.pattern=K_.*\nconfig.providers.file.class={PACKAGE}FileConfigProvider\n\
                 config.providers.dir.class={PACKAGE}DirectoryConfigProvider\nconfig.providers.dir.param.allowed.paths={home}\n\
                 config.providers.vault.class=org.example.Vault\nname={}",
                value.replace("HOME", &home.to_string())
            );
            let given = text::parse(file.as_bytes()).unwrap().into_iter().collect();
            let variable = |name: &str| (name != "K_UNSET").then(|| "${env:K_A}".to_owned());
            resolve(&given, variable).map(|(all, _)| all["name"].clone())
        };
        let all = resolved(
            "a ${file:HOME/secrets:word} ${env:K_B} ${other:x} ${y} ${dir:HOME:secrets}${",
        );
        assert_eq!(all.unwrap(), "a of-file ${env:K_A} ${other:x} ${y} word = of-file\n${");
        for (value, says) in [
            ("${env:K_UNSET}", "not set"),
            ("${env:A_K_}", "allowlist.pattern"),
            ("${file:HOME/secrets:other}", "no such key"),
            ("${file:HOME/none:word}", "cannot read"),
            ("${dir:HOME/..:secrets}", "allowed.paths"),
            ("${dir:HOME:../secrets}", "slash"),
            ("${vault:x}", "org.example.Vault"),
        ] {
            let why = resolved(value).unwrap_err();
            assert!(why.starts_with("name: ") && why.contains(says), "{why}");
        }
    }
}
