//! Names of clients. An [`Operation`](crate::Operation) holds a number; a recording may use names.

use std::collections::BTreeMap;

/// The names that clients have in a recording.
///
/// ```
/// use stormglass_checker::ClientNames;
///
/// let mut names = ClientNames::default();
/// names.insert(1, "writer-1");
/// assert_eq!((names.show(1), names.show(2)), ("writer-1".into(), "c2".into()));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientNames {
    names: BTreeMap<u64, String>,
    numbers: BTreeMap<String, u64>,
}

impl ClientNames {
    /// Names a client.
    pub fn insert(&mut self, client: u64, name: impl Into<String>) {
        let name = name.into();
        self.numbers.insert(name.clone(), client);
        self.names.insert(client, name);
    }

    /// Returns the number of a name, if a client has it.
    pub fn find(&self, name: &str) -> Option<u64> {
        self.numbers.get(name).copied()
    }

    /// Returns the name of a client as it was recorded.
    pub fn get(&self, client: u64) -> Option<&str> {
        self.names.get(&client).map(String::as_str)
    }

    /// Returns the number and the name of each client that has a name.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &str)> {
        self.names.iter().map(|(number, name)| (*number, name.as_str()))
    }

    /// Whether no client has a name.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns the name of a client for explanations: quoted if it contains more than letters, digits and a
    /// few punctuation marks; `c3` for client 3 without a name.
    pub fn show(&self, client: u64) -> String {
        const LONGEST: usize = 40;
        let Some(name) = self.names.get(&client).filter(|name| !name.is_empty()) else {
            return format!("c{client}");
        };
        if name.bytes().all(|byte| byte.is_ascii_digit()) {
            return format!("c{name:.20}");
        }
        let is_plain = name.starts_with(char::is_alphanumeric)
            && name.chars().all(|c| c.is_alphanumeric() || "-_.:/@#".contains(c));
        let short: String = name.chars().take(LONGEST).collect();
        let cut = if short.len() < name.len() { "…" } else { "" };
        if is_plain { format!("{short}{cut}") } else { format!("{short:?}{cut}") }
    }
}

/// Numbers the clients of a file. Clients that have a number keep it.
#[derive(Default)]
pub(crate) struct Numbering {
    names: ClientNames,
    /// The number of the first name.
    first: u64,
    /// The largest number that a client had before the first name.
    largest: Option<u64>,
}

impl Numbering {
    /// The first number for names in a file that also has numbered clients.
    const ABOVE_ALL: u64 = 1 << 63;

    /// Returns the number of a client with a number; an error says what was expected.
    pub(crate) fn of_number(&mut self, number: u64) -> Result<u64, String> {
        if self.names.is_empty() {
            self.largest = self.largest.max(Some(number));
        } else if self.first == 0 {
            return self.of_name(&number.to_string());
        } else if number >= Self::ABOVE_ALL {
            return Err(Self::too_large(number));
        }
        Ok(number)
    }

    /// Returns the number of a client with a name; an error says what was expected.
    pub(crate) fn of_name(&mut self, name: &str) -> Result<u64, String> {
        if let Some(number) = self.names.find(name) {
            return Ok(number);
        }
        if let Some(largest) = self.largest {
            if largest >= Self::ABOVE_ALL {
                return Err(Self::too_large(largest));
            }
            self.first = Self::ABOVE_ALL;
        }
        let next = self.first + self.names.names.len() as u64;
        self.names.insert(next, name);
        Ok(next)
    }

    fn too_large(number: u64) -> String {
        format!("clients to be numbers below 2^63, since others have names; one is {number}")
    }

    pub(crate) fn into_names(self) -> ClientNames {
        self.names
    }
}

#[cfg(test)]
mod tests {
    use super::{ClientNames, Numbering};

    #[test]
    fn only_plain_names_are_bare() {
        let mut names = ClientNames::default();
        for (number, (name, shown)) in (0..).zip([
            ("10.0.0.1:8080", "10.0.0.1:8080"),
            ("::error::x", "\"::error::x\""),
            ("a\nb\u{202e}", "\"a\\nb\\u{202e}\""),
            ("", "c3"),
            ("17", "c17"),
        ]) {
            names.insert(number, name);
            assert_eq!(names.show(number), shown);
        }
    }

    #[test]
    fn two_clients_never_share_a_number() {
        let mut clients = Numbering::default();
        let numbers =
            [clients.of_name("a"), clients.of_number(0), clients.of_name("b"), clients.of_name("0")];
        assert_eq!(numbers.map(Result::unwrap), [0, 1, 2, 1]);
        let mut clients = Numbering::default();
        let numbers =
            [clients.of_number(0), clients.of_name("a"), clients.of_number(1), clients.of_name("a")];
        assert_eq!(numbers.map(Result::unwrap), [0, 1 << 63, 1, 1 << 63]);
        assert!(clients.of_number(1 << 63).is_err());
    }
}
