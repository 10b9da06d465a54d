//! The events of a file, whichever its format.

use super::line::Event;
use super::log::Log;
use super::nemesis::{Nemesis, NemesisEvent};
use crate::format::edn::{Dialect, Reader, Value};
use crate::format::fields::Expected;
use crate::format::{Error, Format};
use std::io::BufRead;

/// Reads the events of clients.
pub(crate) enum Events<R> {
    Log(Log<R>),
    Maps(Maps<R>),
}

/// Events that are maps, in EDN or JSON.
pub(crate) struct Maps<R> {
    file: String,
    reader: Reader<R>,
    /// The last map, also if it is of the nemesis.
    last: Option<Value>,
    /// The last `:index` of an event without a time.
    index: Option<i128>,
    nemesis: Nemesis,
}

impl<R: BufRead> Events<R> {
    /// `file` is the name that errors show.
    pub(crate) fn new(file: &str, format: Format, input: R) -> Self {
        let dialect = match format {
            Format::Log => return Events::Log(Log::new(file, input)),
            Format::Edn => Dialect::Edn,
            Format::Json | Format::Jsonl => Dialect::Json,
        };
        let reader = Reader::new(file, input, dialect).lossy();
        Events::Maps(Maps {
            file: file.to_owned(),
            reader,
            last: None,
            index: None,
            nemesis: Nemesis::default(),
        })
    }

    fn nemesis(&mut self) -> &mut Nemesis {
        match self {
            Events::Log(log) => &mut log.nemesis,
            Events::Maps(maps) => &mut maps.nemesis,
        }
    }

    /// Returns the fault injection (nemesis) events that were set aside while reading.
    pub(crate) fn into_nemesis(mut self) -> Vec<NemesisEvent> {
        std::mem::take(&mut self.nemesis().events)
    }

    /// Whether the file had a map, also of the nemesis.
    pub(crate) fn has_maps(&self) -> bool {
        matches!(self, Events::Maps(maps) if maps.last.is_some())
    }

    /// Returns the map of the last event, which is `nil` in a text log.
    pub(crate) fn last_map(&self) -> &Value {
        match self {
            Events::Maps(Maps { last: Some(map), .. }) => map,
            _ => &Value::Nil,
        }
    }

    /// Returns the name of the last event's operation in its original case.
    pub(crate) fn last_name(&self) -> Option<&str> {
        match self {
            Events::Log(log) => Some(&log.last_name),
            Events::Maps(_) => self.last_map().get("f")?.name(),
        }
    }

    /// Whether the last event is of an operation after the system had time to recover.
    pub(crate) fn is_final(&self) -> bool {
        match self {
            Events::Log(log) => log.is_after_recovery(),
            Events::Maps(maps) => {
                let mark = maps.last.as_ref().and_then(|map| map.get("final?").or_else(|| map.get("final")));
                mark == Some(&Value::Bool(true))
            }
        }
    }
}

impl<R: BufRead> Iterator for Events<R> {
    type Item = Result<Event, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = match self {
            Events::Log(log) => log.next(),
            Events::Maps(maps) => maps.read().transpose(),
        };
        if let Some(Ok(event)) = &next {
            self.nemesis().pass(event.time);
        }
        next
    }
}

impl<R: BufRead> Maps<R> {
    fn read(&mut self) -> Result<Option<Event>, Error> {
        while let Some((line, map)) = self.reader.next().transpose()? {
            let event = self.event(line, &map);
            self.last = Some(map);
            if let Some(event) = event.map_err(|Expected(what)| Error::expected(&self.file, line, what))? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    fn event(&mut self, line: u64, map: &Value) -> Result<Option<Event>, Expected> {
        let Some(event) = Event::of_lossy(line, map, self.reader.take_damage())? else {
            self.nemesis.add_map(line, map);
            return Ok(None);
        };
        if event.time.is_none()
            && let Some(index) = map.get("index").and_then(Value::whole)
            && let Some(before) = self.index.replace(index).filter(|before| *before > index)
        {
            return Err(Expected(format!(
                "events in the order of their :index, since they have no :time; {index} comes after {before}"
            )));
        }
        Ok(Some(event))
    }
}
