//! The attribute `#[stormglass::story]`. It only passes its tokens on to a declarative macro of the harness, so that it needs no
//! parser, for whose build users would wait.

use proc_macro::{Delimiter, Group, Ident, TokenStream, TokenTree};

// The harness has the documentation.
#[expect(missing_docs, reason = "rustdoc would append it to that of the re-export")]
#[proc_macro_attribute]
pub fn story(settings: TokenStream, function: TokenStream) -> TokenStream {
    let group = |delimiter, tokens| TokenTree::Group(Group::new(delimiter, tokens));
    let (mut of_test, mut others) = (TokenStream::new(), TokenStream::new());
    let mut tokens = function.into_iter().peekable();
    let (mut should_panic, mut has_own_runtime) = (false, false);
    while let Some(sign) = tokens.next_if(|token| matches!(token, TokenTree::Punct(sign) if *sign == '#')) {
        let Some(TokenTree::Group(attribute)) = tokens.next() else { break };
        let name = attribute.stream().into_iter().next().map(|name| name.to_string()).unwrap_or_default();
        let path = attribute.stream().into_iter().filter(|token| matches!(token, TokenTree::Ident(_)));
        match path.last().map(|word| word.to_string()).as_deref() {
            Some("test") => {
                return error("`story` makes this function a test, so remove its attribute `test`");
            }
            Some("main") => has_own_runtime = true,
            _ => {}
        }
        should_panic |= name == "should_panic";
        let is_of_test = matches!(name.as_str(), "should_panic" | "ignore" | "doc" | "cfg_attr");
        if is_of_test { &mut of_test } else { &mut others }.extend([sign, TokenTree::Group(attribute)]);
    }
    let function: TokenStream = tokens.collect();
    let (name, kind) = match name_and_kind(function.clone(), has_own_runtime) {
        Ok(found) => found,
        Err(message) => return error(message),
    };
    let settings = with_implied_flavor(settings, &function, kind);
    others.extend(function);
    let mut arguments = TokenStream::from(name);
    arguments.extend(code(&format!("{kind} {should_panic}")));
    arguments.extend([settings, of_test, others].map(|tokens| group(Delimiter::Bracket, tokens)));
    let mut call = code("::stormglass::story_test!");
    call.extend([group(Delimiter::Brace, arguments)]);
    call
}

/// Returns the name of a function, and its variant of `TestFunction`. If it `has_own_runtime`, an attribute such as
/// `tokio::main` will remove its `async`.
fn name_and_kind(
    function: TokenStream,
    has_own_runtime: bool,
) -> Result<(TokenTree, &'static str), &'static str> {
    const FORMS: &str = "a story is written `async fn name(stage: Stage)`, and a test of one process \
        `async fn name()` or `fn name()`";
    let tokens: Vec<_> = function.into_iter().collect();
    let keyword = tokens.iter().position(|token| token.to_string() == "fn").ok_or(FORMS)?;
    let is_async = tokens[..keyword].iter().any(|token| token.to_string() == "async") && !has_own_runtime;
    let [name, TokenTree::Group(parameters), ..] = &tokens[keyword + 1..] else { return Err(FORMS) };
    match (is_async, parameters.stream().is_empty()) {
        (true, false) => Ok((name.clone(), "Story")),
        (true, true) => Ok((name.clone(), "AsyncMain")),
        (false, true) => Ok((name.clone(), "Main")),
        (false, false) => Err(FORMS),
    }
}

/// Adds the runtime without which the function cannot work, unless its settings choose one. tokio pauses its clock only on one
/// thread, and `spawn_local` needs a `LocalSet`.
fn with_implied_flavor(settings: TokenStream, function: &TokenStream, kind: &str) -> TokenStream {
    let has = |name: &str| settings.clone().into_iter().any(|token| token.to_string() == name);
    let mut words = Vec::new();
    flatten(function.clone(), &mut words);
    let text = words.join(" ");
    let is_open =
        kind == "AsyncMain" && !["flavor", "native", "workers", "worker_threads"].into_iter().any(has);
    let spawns_locally = text.matches(" spawn_local (").count() > text.matches(". spawn_local (").count();
    let mut implied = code(match is_open {
        true if spawns_locally && !text.contains(" LocalSet ") => "flavor = \"local\",",
        true if text.contains(" time : : pause (") => "flavor = \"current_thread\",",
        _ => "",
    });
    // Each setting is a method, and none can be called `crate`.
    implied.extend(settings.clone().into_iter().enumerate().map(|(index, token)| {
        let is_key = settings.clone().into_iter().nth(index + 1).is_some_and(|next| next.to_string() == "=");
        if is_key && token.to_string() == "crate" { Ident::new("name", token.span()).into() } else { token }
    }));
    implied
}

/// Appends the text of all nested tokens to `words`. The call `f(x)` gives `f`, `(` and `x`, so that calls can be found.
fn flatten(tokens: TokenStream, words: &mut Vec<String>) {
    for token in tokens {
        if let TokenTree::Group(group) = token {
            words.push(if group.delimiter() == Delimiter::Parenthesis { "(" } else { "" }.to_owned());
            flatten(group.stream(), words);
        } else {
            words.push(token.to_string());
        }
    }
}

fn error(message: &str) -> TokenStream {
    code(&format!("::core::compile_error!({message:?});"))
}

fn code(text: &str) -> TokenStream {
    text.parse().expect("the text has only valid tokens")
}
