use serde_json::{Value, json};

use super::*;

fn lookup(name: &str) -> Option<String> {
    [("SET", "v"), ("EMPTY", "")]
        .iter()
        .find(|(known, _)| *known == name)
        .map(|(_, value)| (*value).to_owned())
}

/// Reads a service with these keys, which begin in line 5.
fn service(keys: &str) -> std::result::Result<Value, String> {
    let text = format!(
        "x-all: [&one {{user: a, init: true}}, &two {{user: b, hostname: h}}]\nservices:\n s:\n  image: i\n  {keys}"
    );
    let project = Project::parse(&text, Path::new("/p"), &lookup, &Selection::default())
        .map_err(|all| obstacles::report(Path::new("f"), &all))?;
    Ok(json!(project.services["s"]))
}

#[test]
fn keys_have_their_meanings() {
    for (keys, pointer, expected) in [
        ("<<: [*one, *two]", "/user", json!("a")),
        ("user: c\n  <<: *one", "/user", json!("c")),
        (
            "user: $SET ${NO:-${SET}x} ${EMPTY-a}${EMPTY:-b} ${SET:+c}${NO+d} $$SET $1",
            "/user",
            json!("v vx b c $SET $1"),
        ),
        (r#"command: a "b c"d '' \"e #f"#, "/command", json!(["a", "b cd", "", "\"e"])),
        (r#"command: a "b\nc" '\n' \t"#, "/command", json!(["a", "b\nc", "\\n", "\t"])),
        ("command: [\n  'a',\n  b\n]", "/command", json!(["a", "b"])),
        ("user: \"a\n     b\n  c\"\n  init: true", "/user", json!("a b c")),
        ("environment: [A=b=c, SET, NO]", "/environment", json!({"A": "b=c", "SET": "v", "NO": null})),
        (
            "environment: {A: 1.10, B: '1.10', C: True, D: yes, E: 010}",
            "/environment",
            json!({"A": "1.1", "B": "1.10", "C": "true", "D": "yes", "E": "8"}),
        ),
        ("volumes: ['../d/:/d:ro,z']", "/volumes/0/source", json!("/d")),
        ("restart: none", "/restart", json!(null)),
        ("mem_limit: 1.5kb", "/mem_limit", json!(1536)),
        ("healthcheck: {timeout: 1m30s}", "/healthcheck/timeout/secs", json!(90)),
    ] {
        assert_eq!(service(keys).unwrap().pointer(pointer), Some(&expected), "{keys}");
    }
}

#[test]
fn what_is_not_supported_is_named() {
    let doubling = (0..40)
        .fold("x-0: &a0 x".to_owned(), |text, n| format!("{text}\n  x-{0}: &a{0} [*a{n}, *a{n}]", n + 1));
    for (keys, expected) in [
        ("network_mode: host", "5: service `s`: the key `network_mode` is not supported"),
        ("deploy: {endpoint_mode: vip}", "the key `endpoint_mode` is not supported"),
        ("volumes: ['./engine.sock:/s']", "/p/engine.sock is not supported"),
        ("volumes: ['v:/v']", "`v` is not among the `volumes`"),
        ("platform: linux/s390x", "`linux/s390x` is not supported"),
        ("user: ${EMPTY:?set it}", "5: `user`: the environment variable EMPTY needs a value: set it"),
        ("depends_on: [s]", "a cycle among s"),
        ("depends_on: [t]", "`t`, which is no active service"),
        ("image: j", "5: the key `image` is in line 4 already"),
        ("command: a && b", "drops everything from the `&` on"),
        (&doubling, "the aliases expand to more than"),
        (&format!("x-a: {}{}", "[".repeat(99), "]".repeat(99)), "nested too deeply"),
    ] {
        let error = service(keys).unwrap_err();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn a_file_of_variables_has_quotes_and_comments() {
    let (text, mut all) =
        ("# a=b\nexport A = x y # z\nB='$A' # z\nC=\"$A\\n\\$A\nd\"\nSET\nNO\nD=a#b", BTreeMap::new());
    text::read_variables(text, &lookup, &mut all).unwrap();
    assert_eq!(json!(all), json!({"A": "x y", "B": "$A", "C": "x y\n$A\nd", "D": "a#b", "SET": "v"}));
    assert_eq!(text::read_variables("\nA='", &lookup, &mut all).unwrap_err(), "2: the quote is not closed");
}

#[test]
fn a_file_of_variables_sees_the_environment_of_its_service() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("app.env");
    std::fs::write(&path, "HOST=localhost\nURL=db://$HOST/$SET").unwrap();
    let found =
        service(&format!("env_file: '{}'\n  environment: {{HOST: db, SET: own}}", path.display())).unwrap();
    assert_eq!(found["environment"], json!({"HOST": "db", "SET": "own", "URL": "db://db/v"}));
}

#[test]
fn a_byte_order_mark_and_line_ends_make_no_difference() {
    for text in ["a: é\n", "\u{feff}a: é\r\n", "a: é\r"] {
        assert_eq!(text::decode(text.as_bytes()).unwrap(), "a: é\n");
    }
}

#[test]
fn other_encodings_are_refused_by_name() {
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    for bytes in [utf16("\u{feff}a: b"), utf16("a: b"), b"a: \xe9\n".to_vec()] {
        assert!(text::decode(&bytes).unwrap_err().contains("not UTF-8"));
    }
}

#[test]
fn the_manual_lists_the_keys_without_an_effect() {
    let manual = std::fs::read_to_string("../../docs/reference/containers.md").unwrap();
    service::NO_EFFECT.iter().for_each(|key| assert!(manual.contains(&format!("`{key}`")), "{key}"));
}
