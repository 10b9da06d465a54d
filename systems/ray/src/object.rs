//! What functions see: objects, their values, and the context in which they create more.

use std::fmt;
use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;

use crate::message::{Argument, ObjectId, Task, Value};
use crate::worker::Worker;

pub use crate::protocol::table::Lost;

/// A reference to an object. The object exists as long as there is one.
pub struct Object {
    worker: Rc<Worker>,
    /// `None` if the reference was handed over.
    id: Option<ObjectId>,
}

/// The value of an object: data, and references to other objects.
#[derive(Debug, Default)]
pub struct Content {
    /// The data.
    pub data: Bytes,
    /// The references.
    pub objects: Vec<Object>,
}

/// An argument for a task.
#[derive(Debug)]
pub enum Input<'a> {
    /// Data.
    Data(Bytes),
    /// The value of an object.
    Value(&'a Object),
    /// A reference to an object, whose value need not exist yet.
    Reference(&'a Object),
}

/// The functions of all workers, which must be the same everywhere. A function gets its name, so one closure has all of them.
#[derive(Clone)]
pub struct Functions(Rc<Function>);

type Function = dyn Fn(Context, String, Vec<Content>) -> Running;
type Running = Pin<Box<dyn Future<Output = Result<Content, Lost>>>>;

impl Functions {
    /// Creates them from a function that gets the context, the name and the arguments. It must always have the same result for
    /// the same arguments. It fails if an object is lost, and is then called again.
    pub fn new<F>(function: impl Fn(Context, String, Vec<Content>) -> F + 'static) -> Functions
    where
        F: Future<Output = Result<Content, Lost>> + 'static,
    {
        Functions(Rc::new(move |context, name, arguments| Box::pin(function(context, name, arguments))))
    }

    pub(super) fn call(&self, context: Context, name: String, arguments: Vec<Content>) -> Running {
        (self.0)(context, name, arguments)
    }
}

impl fmt::Debug for Functions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Functions")
    }
}

/// With this a function creates objects and tasks.
#[derive(Clone)]
pub struct Context(pub(super) Rc<Worker>);

impl Context {
    /// Creates an object with this value.
    pub fn put(&self, content: Content) -> Object {
        let value = content.into_value();
        Object::counted(&self.0, self.0.change(|table| table.create(Err(value))))
    }

    /// Lets a worker compute an object, and does not wait for it.
    pub fn submit(&self, function: &str, inputs: Vec<Input<'_>>) -> Object {
        let arguments = inputs.into_iter().map(|input| match input {
            Input::Data(data) => Argument::Data(data),
            Input::Value(object) => Argument::Value(object.clone().into_id()),
            Input::Reference(object) => Argument::Reference(object.clone().into_id()),
        });
        let task = Task { function: function.to_owned(), arguments: arguments.collect() };
        Object::counted(&self.0, self.0.change(|table| table.create(Ok(task))))
    }
}

impl Content {
    /// Returns a value without references.
    pub fn data(data: impl Into<Bytes>) -> Content {
        Content { data: data.into(), objects: Vec::new() }
    }

    /// Hands the references over to the table, in which the value will be.
    pub(super) fn into_value(self) -> Value {
        let objects = self.objects.into_iter().map(Object::into_id).collect();
        Value { data: self.data, objects }
    }
}

impl Object {
    /// Takes over a reference that the table has counted already.
    pub(super) fn counted(worker: &Rc<Worker>, id: ObjectId) -> Object {
        Object { worker: worker.clone(), id: Some(id) }
    }

    fn id(&self) -> &ObjectId {
        self.id.as_ref().expect("only `into_id` hands it over, with the object")
    }

    /// Hands the reference over: it stays counted.
    pub(super) fn into_id(mut self) -> ObjectId {
        self.id.take().expect("only this function takes it")
    }

    /// Waits for the value.
    ///
    /// # Errors
    /// If the object was lost with its owner. The function should then return the error: it is executed again, with new
    /// objects.
    pub async fn get(&self) -> Result<Content, Lost> {
        self.worker.get(self.id()).await
    }
}

impl Clone for Object {
    fn clone(&self) -> Self {
        // The owner knows of this worker already.
        _ = self.worker.change(|table| table.refer(self.id()));
        Object::counted(&self.worker, self.id().clone())
    }
}

impl Drop for Object {
    fn drop(&mut self) {
        if let Some(id) = self.id.take() {
            self.worker.change(|table| table.release(vec![id]));
        }
    }
}

impl fmt::Debug for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.id, f)
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Context of {:?}", self.0.id)
    }
}
