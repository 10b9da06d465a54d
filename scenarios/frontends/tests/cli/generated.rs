//! Tests `stormglass generate`, and generates the JSON Schema that this command prints.
//!
//! The schema is derived here from the Rust source of the story file types, so the command only has
//! to print it. To update it:
//! `UPDATE_GOLDENFILES=1 cargo test -p stormglass-frontends --test cli generated`

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Map, Value, json};
use syn::{Attribute, Expr, ExprLit, GenericArgument, Item, Lit, Meta, PathArguments, Type};

use crate::Test;
use crate::shell::{alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("generated::the_schema_is_up_to_date", the_schema_is_up_to_date),
    ("generated::all_files_are_printed", all_files_are_printed),
];

fn all_files_are_printed() {
    for shell in ["bash", "zsh", "fish"] {
        alone(&format!("generate {shell}")).code(0).stdout("fail-fast");
    }
    alone("generate man").code(0).stdout(".TH stormglass 1").stdout("fail\\-fast");
    assert!(serde_json::from_str::<Value>(&alone("generate schema").code(0).out).is_ok());
}

fn the_schema_is_up_to_date() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut types = Types::default();
    types.read(&root.join("src/story_file"));
    types.read(&root.join("../runner/src/support/fault_table.rs"));
    types.read(&root.join("../runner/src/workloads/values.rs"));
    types.read(&root.join("../runner/src/workloads/store.rs"));
    types.read(&root.join("../../sim/src/model/disk/file_system.rs"));
    let mut schema = types.define("File");
    schema["properties"]["check"]["properties"] = check_options();
    schema["properties"]["check"]["additionalProperties"] = json!(false);
    schema["$schema"] = json!("http://json-schema.org/draft-07/schema#");
    schema["title"] = json!("Stormglass story file");
    schema["definitions"] = json!(types.definitions);
    schema["definitions"]["Group"]["properties"]["count"]["type"] = json!(["integer", "string"]);
    schema.sort_all_objects();

    let path = root.join("src/story_file/story.schema.json");
    let text = format!("{schema:#}\n");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&path, &text).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == text, "run this test with UPDATE_GOLDENFILES=1");
}

/// Describes the keys of `[check]`, most of which are options of `stormglass check`.
fn check_options() -> Value {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("s.toml"), "[[client]]\nname = 'c'\nrun = 'true'\n[check]\nzzz = 1")
        .unwrap();
    let error = call(folder.path(), "list s.toml").code(64).err;
    let line = stormglass_frontends::command_line();
    let check = line.find_subcommand("check").unwrap();
    let mut options = Map::new();
    for key in error.trim().split_once("here: ").expect(&error).1.split(", ") {
        let mut schema = json!({});
        if let Some(option) = check.get_arguments().find(|option| option.get_long() == Some(key)) {
            schema["description"] = json!(option.get_help().unwrap_or_default().to_string());
            let values = option.get_possible_values();
            if !values.is_empty() {
                schema["examples"] = values.iter().map(|value| value.get_name()).collect();
            }
        }
        options.insert(key.replace('-', "_"), schema.clone());
        options.insert(key.to_owned(), schema);
    }
    options.into()
}

#[derive(Default)]
struct Types {
    /// The structs and enums that derive `Deserialize`.
    items: BTreeMap<String, std::rc::Rc<Item>>,
    definitions: Map<String, Value>,
}

impl Types {
    fn read(&mut self, path: &Path) {
        for entry in fs::read_dir(path).into_iter().flatten() {
            self.read(&entry.unwrap().path());
        }
        if path.extension().is_none_or(|extension| extension != "rs") {
            return;
        }
        for item in syn::parse_file(&fs::read_to_string(path).unwrap()).unwrap().items {
            let (name, attributes) = match &item {
                Item::Struct(it) => (it.ident.to_string(), &it.attrs),
                Item::Enum(it) => (it.ident.to_string(), &it.attrs),
                _ => continue,
            };
            if !option(attributes, "Deserialize").is_empty() {
                assert!(
                    self.items.insert(name.clone(), item.into()).is_none(),
                    "two types are called {name}"
                );
            }
        }
    }

    /// Returns the schema of a type, with the other spellings that `spelling.rs` accepts for it.
    fn schema(&mut self, of: &Type) -> Value {
        let Type::Path(path) = of else { panic!("a key has a type without a name") };
        let last = path.path.segments.last().unwrap();
        let mut inner = Value::Null;
        if let PathArguments::AngleBracketed(list) = &last.arguments
            && let Some(GenericArgument::Type(argument)) = list.args.last()
        {
            inner = self.schema(argument);
        }
        let scalar = json!({ "type": ["string", "number", "boolean"] });
        match last.ident.to_string().as_str() {
            "Option" | "Spanned" => inner,
            "Value" | "IgnoredAny" => json!({}),
            "String" => json!({ "type": "string" }),
            "bool" => json!({ "type": "boolean" }),
            "f64" => json!({ "type": "number" }),
            "u16" | "u32" | "u64" | "usize" => json!({ "type": "integer", "minimum": 0 }),
            name if name.starts_with("NonZero") => json!({ "type": "integer", "minimum": 1 }),
            "Time" => json!({ "type": "string", "pattern": "^[0-9.]" }),
            "Words" => json!({ "type": ["array", "string"], "items": scalar }),
            "Condition" => json!({ "type": ["integer", "string", "array"], "items": scalar }),
            "Vec" if inner["type"] == "string" => {
                json!({ "anyOf": [{ "type": "array", "items": inner }, inner] })
            }
            "Vec" => json!({ "type": "array", "items": inner }),
            "BTreeMap" if inner["type"] == "string" => {
                json!({ "type": ["object", "array"], "additionalProperties": scalar, "items": inner })
            }
            "BTreeMap" => json!({ "type": "object", "additionalProperties": inner }),
            name => {
                let definition = self.define(name);
                let mut reference = json!({ "allOf": [{ "$ref": format!("#/definitions/{name}") }] });
                if let Some(kind) = definition.get("type") {
                    reference["type"] = kind.clone();
                }
                self.definitions.insert(name.to_owned(), definition);
                reference
            }
        }
    }

    fn define(&mut self, name: &str) -> Value {
        match self.items.get(name).cloned().as_deref() {
            Some(Item::Struct(table)) => self.table(&table.fields),
            Some(Item::Enum(choice)) if choice.variants.iter().all(|it| it.fields.is_empty()) => {
                let names = choice.variants.iter().flat_map(|it| spellings(&it.ident, &it.attrs));
                json!({ "type": "string", "enum": Vec::from_iter(names) })
            }
            Some(Item::Enum(choice)) if !option(&choice.attrs, "untagged").is_empty() => {
                let fields = choice.variants.iter().flat_map(|variant| &variant.fields);
                json!({ "anyOf": Vec::from_iter(fields.map(|field| self.schema(&field.ty))) })
            }
            _ => panic!("add the type {name} to `Types::schema`"),
        }
    }

    fn table(&mut self, fields: &syn::Fields) -> Value {
        let mut properties = Map::new();
        let mut required = Vec::new();
        for field in fields.iter().filter(|field| option(&field.attrs, "skip").is_empty()) {
            let mut schema = self.schema(&field.ty);
            schema["description"] = json!(comment(&field.attrs));
            let names = spellings(field.ident.as_ref().unwrap(), &field.attrs);
            let is_optional = matches!(&field.ty, Type::Path(it) if it.path.segments[0].ident == "Option");
            if !is_optional && option(&field.attrs, "default").is_empty() {
                required.push(names[0].clone());
            }
            properties.extend(names.into_iter().map(|name| (name, schema.clone())));
        }
        json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
    }
}

/// Returns the values of an option in attributes such as `#[serde(default, alias = "a")]`.
fn option(attributes: &[Attribute], name: &str) -> Vec<String> {
    let mut values = Vec::new();
    for attribute in
        attributes.iter().filter(|it| it.path().is_ident("serde") || it.path().is_ident("derive"))
    {
        let read = |meta: syn::meta::ParseNestedMeta<'_>| {
            let value = meta.value().and_then(|it| it.parse::<syn::LitStr>()).map(|it| it.value());
            values.extend(meta.path.is_ident(name).then(|| value.unwrap_or_default()));
            Ok(())
        };
        attribute.parse_nested_meta(read).unwrap();
    }
    values
}

/// Returns the name of a field or a variant in kebab-case, followed by its other spellings.
fn spellings(identifier: &syn::Ident, attributes: &[Attribute]) -> Vec<String> {
    let mut kebab = String::new();
    for character in identifier.to_string().replace('_', "-").chars() {
        kebab.extend((character.is_uppercase() && !kebab.is_empty()).then_some('-'));
        kebab.push(character.to_ascii_lowercase());
    }
    let name = option(attributes, "rename").pop().unwrap_or(kebab);
    let snake = name.contains('-').then(|| name.replace('-', "_"));
    [name].into_iter().chain(snake).chain(option(attributes, "alias")).collect()
}

fn comment(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(|attribute| {
        let Meta::NameValue(pair) = &attribute.meta else { return None };
        let Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) = &pair.value else { return None };
        Some(text.value())
    });
    String::from_iter(lines).trim().to_owned()
}
