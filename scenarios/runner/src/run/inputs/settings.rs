//! Finds the values in a private file, so that they can be masked.
//!
//! One tolerant parser reads `.env`, INI, TOML, YAML, XML and the formats of servers, since a false match only masks
//! more text. All values count in a file of settings. In other text, such as a script, only passwords do.

use std::path::Path;

use serde_json::Value;

use crate::support::secrets::{has_secret_name, is_password_name, url_passwords};

/// The parts between dots that mark the name of a file of settings.
const SETTINGS: &str = "cfg cnf conf config env envrc hcl ini json netrc properties tfvars toml xml yaml yml";

/// The extensions of source code. Such a file is no file of settings, even with a name like `config.py`.
const CODE: &str = "c cc cjs cpp go h java js mjs php pl py rb rs sh ts";

/// The extensions of files that hold nothing but secrets, if their names say so.
const PLAIN: &str = "jwt key pem secret token txt";

/// A larger file holds data rather than settings, and masking all its values would be slow.
const MAX_SETTINGS: usize = 64 << 10;

/// The size of the largest file that is searched for values.
const MAX_BYTES: u64 = 1 << 20;

const QUOTES: [char; 2] = ['"', '\''];

/// A line such as `NAME=value`, `name: value`, `name value` or `<name>value</name>`.
struct SettingLine<'a> {
    name: &'a str,
    separator: &'a str,
    value: &'a str,
}

impl<'a> SettingLine<'a> {
    /// Returns `None` for a line that has only a value, such as an item of a list.
    fn parse(line: &'a str) -> Option<Self> {
        let is_separator = |c: char| c.is_whitespace() || c == '=' || c == '>';
        let end = line.find(is_separator).or_else(|| line.strip_suffix(':').map(str::len))?;
        let value = line[end..].trim_start_matches(|c| is_separator(c) || c == ':');
        let name = line[..end].trim_end_matches([':', '"', '\'']);
        let name = name.rsplit([':', '/', '<', '"', '\'']).next()?;
        let is_padded = value.len() <= 1 && ends_with_padding(line);
        let has_name = !(is_padded || line.starts_with(QUOTES) && name.is_empty());
        has_name.then(|| Self { name, separator: line[end..line.len() - value.len()].trim(), value })
    }

    /// Returns whether it is code that gives a password a constant value.
    fn sets_password(&self) -> bool {
        let is_of_shell = self.separator == "=" && !self.name.contains(char::is_lowercase);
        is_secret_in_code(self.name)
            && (self.value.starts_with(QUOTES) || is_of_shell && !self.value.contains(['$', '(', '[']))
    }
}

/// Returns whether a name in code is that of a secret, such as `password` or `STRIPE_KEY`. A bare `key` is mostly that of
/// a table.
fn is_secret_in_code(name: &str) -> bool {
    let is_constant = !name.contains(char::is_lowercase);
    is_password_name(name)
        || is_constant && has_secret_name(name)
        || name.ends_with("_key")
        || name.ends_with("Key")
}

/// Visits the quoted secrets anywhere in a line, as in `{"USER": "app", "PASSWORD": "…"}` or `connect(password='…')`.
fn visit_quoted_secrets(line: &str, found: &mut dyn FnMut(&str, &str)) {
    for (at, _) in line.match_indices([':', '=']) {
        let before = line[..at].trim_end_matches([' ', '"', '\'', ']']);
        let name = before.rsplit(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
        let value = line[at + 1..].trim_start_matches([' ', '>']);
        if value.starts_with(QUOTES) && is_secret_in_code(name) {
            let mut texts = Vec::new();
            take_quoted(value, &mut texts);
            for text in texts {
                found(name, &text);
            }
        }
    }
}

/// Returns the setting in a comment such as `#DB_PASSWORD=old`, which may still be valid elsewhere.
fn commented_setting(line: &str) -> Option<SettingLine<'_>> {
    let line = lines(line.trim().strip_prefix(['#', ';'])?.trim_start_matches(['#', ';'])).next()?;
    let setting = SettingLine::parse(line)?;
    let has_colon = line.strip_prefix(setting.name).is_some_and(|rest| rest.starts_with(':'));
    (setting.separator == "=" || has_colon && has_secret_name(setting.name)).then_some(setting)
}

/// Returns whether a line may be the last of a value in Base64, perhaps with its closing quote.
fn ends_with_padding(line: &str) -> bool {
    line.strip_suffix(QUOTES).unwrap_or(line).ends_with('=')
}

/// Returns the lines of a text that are neither comments nor headings, without the keywords that declare a variable.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    let all = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    all.filter(|line| !line.is_empty() && !line.starts_with(['#', ';', '['])).map(|line| {
        let keywords = ["export ", "const ", "let ", "var ", "- "];
        keywords.iter().fold(line, |rest, keyword| rest.strip_prefix(keyword).unwrap_or(rest).trim_start())
    })
}

/// Adds the text between the quotes with which `quotation` begins to `texts`, and returns what follows them.
fn take_quoted<'a>(quotation: &'a str, texts: &mut Vec<String>) -> &'a str {
    let (quote, inner) = quotation.split_at(1);
    let is_end = |at: &usize| quote == "'" || !inner[..*at].ends_with('\\');
    let end = inner.match_indices(quote).map(|(at, _)| at).find(is_end).unwrap_or(inner.len());
    texts.push(inner[..end].to_owned());
    // Some programs interpret escapes and others do not, so both forms are masked.
    texts.extend(serde_json::from_str::<String>(&format!("\"{}\"", &inner[..end])));
    inner.get(end + 1..).unwrap_or_default()
}

/// Returns the texts that a value stands for: those between its quotes, or else all before a comment or a closing tag.
fn unquoted(value: &str, is_markup: bool) -> Vec<String> {
    let mut texts = Vec::new();
    let mut rest = if is_markup || value.starts_with(['"', '\'', '[', '{']) { value } else { "" };
    while let Some(start) = rest.find(QUOTES) {
        rest = take_quoted(&rest[start..], &mut texts);
    }
    if texts.is_empty() {
        let end = [" #", "</"].iter().filter_map(|mark| value.find(mark)).min().unwrap_or(value.len());
        texts.push(value[..end].trim_end_matches([' ', '\t', ',', ';', '"', '\'']).to_owned());
    }
    texts
}

fn visit_json(name: &str, value: &Value, found: &mut dyn FnMut(&str, &str)) {
    match value {
        Value::String(text) => found(name, text),
        Value::Number(number) => found(name, &number.to_string()),
        Value::Array(items) => items.iter().for_each(|item| visit_json(name, item, found)),
        Value::Object(fields) => fields.iter().for_each(|(name, field)| visit_json(name, field, found)),
        Value::Null | Value::Bool(_) => {}
    }
}

/// Returns whether each line of a file is a secret, as in `password.txt`, `secrets/db` or a private key.
fn is_plain_secret(path: &Path, text: &str) -> bool {
    let name_of = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let folder = path.parent().map(name_of).unwrap_or_default();
    let is_plain = path.extension().is_none_or(|own| PLAIN.split(' ').any(|known| own == known));
    let is_named =
        has_secret_name(&name_of(path)) || folder.contains("secret") || folder.contains("credential");
    !text.starts_with("#!") && is_plain && (is_named || text.contains("PRIVATE KEY-----"))
}

fn has_name_of_settings(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_code = path.extension().is_some_and(|own| CODE.split(' ').any(|known| own == known));
    name.starts_with(".env")
        || !is_code && name.split('.').any(|part| SETTINGS.split(' ').any(|known| part == known))
}

/// Returns the text of a file, or an empty one if the file is large or binary.
pub(super) fn read_text(file: &Path) -> String {
    let is_small = file.metadata().is_ok_and(|found| found.is_file() && found.len() <= MAX_BYTES);
    let bytes = if is_small { std::fs::read(file).unwrap_or_default() } else { Vec::new() };
    if bytes.contains(&0) { String::new() } else { String::from_utf8_lossy(&bytes).into_owned() }
}

/// Returns whether the file at `path` is one of settings, or sets a password. `content` is that file, or a copy of it.
pub(super) fn has_settings(path: &Path, content: &Path) -> bool {
    let mut has_values = false;
    visit_values(path, &read_text(content), &mut |_, _| has_values = true);
    has_values || has_name_of_settings(path)
}

/// Calls `found` with the name and the text of each value in a private file.
pub(super) fn visit_values(path: &Path, text: &str, found: &mut dyn FnMut(&str, &str)) {
    let file_name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_small = text.len() <= MAX_SETTINGS;
    if is_small && let Ok(json @ Value::Object(_)) = serde_json::from_str(text) {
        return visit_json(&stem, &json, found);
    }
    let assigns = |line| SettingLine::parse(line).map_or(ends_with_padding(line), |it| it.separator == "=");
    let is_settings = is_small && (has_name_of_settings(path) || lines(text).all(assigns));
    let is_plain = is_small && is_plain_secret(path, text);
    let mut name = &*stem;
    for line in lines(text).filter(|line| !line.starts_with("-----")) {
        let setting = SettingLine::parse(line);
        name = setting.as_ref().map_or(name, |setting| setting.name);
        if is_settings || setting.as_ref().is_some_and(SettingLine::sets_password) {
            let value = setting.map_or(line, |setting| setting.value);
            unquoted(value, line.starts_with('<')).iter().for_each(|text| found(name, text));
        }
        if is_plain {
            found(&stem, line);
        }
        if file_name.ends_with("pgpass") {
            found("password", line.splitn(5, ':').last().unwrap_or_default());
        }
        url_passwords(line).for_each(|range| found("password", &line[range]));
    }
    for line in text.lines() {
        visit_quoted_secrets(line, found);
        if let Some(setting) = commented_setting(line).filter(|it| is_settings || it.sets_password()) {
            for text in unquoted(setting.value, false) {
                found(setting.name, &text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(name: &str, text: &str) -> Vec<String> {
        let mut all = Vec::new();
        visit_values(Path::new(name), text, &mut |name, value| all.push(format!("{name}={value}")));
        all
    }

    #[test]
    fn the_values_of_common_formats_are_found() {
        for (name, text, value) in [
            (".env.local", "# A comment\nexport A=Dummy-1 # another\r\n", "A=Dummy-1"),
            (".env", "A=\"Dum\\\"my 1\"", "A=Dum\"my 1"),
            (".env", "A='first\nRHVtbXk='", "A=RHVtbXk="),
            ("local", "[default]\nid = Dummy-1\nempty=", "id=Dummy-1"),
            ("a.yml", "db:\n  hosts:\n    - Dummy-1", "hosts=Dummy-1"),
            ("a.yml", "db:\n  user: Dummy 1", "user=Dummy 1"),
            ("a.toml", "hosts = ['a', 'Dummy-1']", "hosts=Dummy-1"),
            ("a.json", r#"{"db":{"users":["Dummy\u002d1"]}}"#, "users=Dummy-1"),
            ("a.xml", "<db>\n<user>Dummy-1</user>\n</db>", "user=Dummy-1"),
            ("a.xml", "<db user=\"Dummy-1\"/>", "db=Dummy-1"),
            ("redis.conf", "requirepass Dummy-1", "requirepass=Dummy-1"),
            (".npmrc", "//registry.example/:_authToken=Dummy-1", "_authToken=Dummy-1"),
            (".pgpass", "db:5432:shop:app:Dummy:1", "password=Dummy:1"),
            ("secrets/db", "Dummy 1\n", "db=Dummy 1"),
            ("tls.pem", "-----BEGIN PRIVATE KEY-----\nRHVtbXk=\n", "tls=RHVtbXk="),
            ("a.js", "run()\nconst apiKey = 'Dummy-1';", "apiKey=Dummy-1"),
            ("a.sh", "set -e\nexport DB_PASSWORD=Dummy-1", "DB_PASSWORD=Dummy-1"),
            ("a.py", "connect('db://app:Dummy-1@db/shop')", "password=Dummy-1"),
        ] {
            assert!(values(name, text).contains(&value.to_owned()), "{name}: {:?}", values(name, text));
        }
    }

    #[test]
    fn code_and_data_have_no_values() {
        let code = "import sys\nkey = 'counter-1'\ntoken = lexer.next()\nPASSWORD = os.environ['A']";
        assert_eq!(values("auth.py", code), [""; 0]);
        assert_eq!(values("expected.txt", "order-1 is paid\norder-2"), [""; 0]);
    }
}
