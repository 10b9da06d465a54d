//! Notes over HTTP: a server with axum that keeps them in a file, and a client with reqwest that repeats what failed.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use crate::Mistake;

/// A note. The client chooses a new key for each, so that the server recognizes what it has already stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Note {
    pub key: u64,
    pub text: String,
}

struct Store {
    notes: Vec<Note>,
    keys: BTreeMap<u64, usize>,
    file: std::fs::File,
    mistake: Mistake,
}

impl Store {
    /// Opens the file and reads the complete notes in it.
    fn open(mistake: Mistake) -> io::Result<Store> {
        let text = match std::fs::read_to_string("notes.jsonl") {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text?,
        };
        let complete = text.rfind('\n').map_or(0, |end| end + 1);
        let notes: Vec<Note> =
            text[..complete].lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        let file = std::fs::OpenOptions::new().create(true).append(true).open("notes.jsonl")?;
        file.set_len(complete as u64)?;
        // The name of a new file is durable after an fsync of its directory.
        std::fs::File::open(".")?.sync_all()?;
        let keys = notes.iter().enumerate().map(|(index, note)| (note.key, index)).collect();
        Ok(Store { notes, keys, file, mistake })
    }

    /// Stores a note and returns its index.
    fn add(&mut self, note: Note) -> io::Result<usize> {
        if let Some(index) = self.keys.get(&note.key).filter(|_| self.mistake != Mistake::NoKeys) {
            return Ok(*index);
        }
        let mut line = serde_json::to_vec(&note)?;
        line.push(b'\n');
        self.file.write_all(&line)?;
        if self.mistake != Mistake::NoSync {
            self.file.sync_data()?;
        }
        self.keys.insert(note.key, self.notes.len());
        self.notes.push(note);
        Ok(self.notes.len() - 1)
    }
}

/// Serves until the process ends.
pub async fn serve(mistake: Mistake) -> io::Result<()> {
    let store = Arc::new(Mutex::new(Store::open(mistake)?));
    let add = |State(store): State<Arc<Mutex<Store>>>, Json(note): Json<Note>| async move {
        let added = tokio::task::spawn_blocking(move || store.lock().expect("no panic").add(note)).await;
        added
            .expect("no panic")
            .map(Json)
            .map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
    };
    let list = |State(store): State<Arc<Mutex<Store>>>| async move {
        Json(store.lock().expect("no panic").notes.clone())
    };
    let router = Router::new().route("/notes", post(add).get(list)).with_state(store);
    axum::serve(TcpListener::bind("0.0.0.0:8080").await?, router).await
}

/// Stores notes one by one, each until the server has acknowledged it. Then returns all notes of the server.
pub async fn store_and_list(server: &str, texts: Vec<String>) -> Vec<Note> {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(2)).build().expect("a client");
    let url = format!("{server}/notes");
    for (key, text) in texts.into_iter().enumerate() {
        let note = Note { key: key as u64, text };
        while client.post(&url).json(&note).send().await.and_then(|it| it.error_for_status()).is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    loop {
        if let Ok(response) = client.get(&url).send().await
            && let Ok(notes) = response.json().await
        {
            return notes;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
