//! Small programs for stories and for `stormglass client ray`, whose results can be computed without tasks, too.

use bytes::Bytes;
use sha2::{Digest, Sha256};
use stormglass_base::encoding::{decode, encode};

use crate::object::{Content, Context, Functions, Input, Lost};

/// What a program computes: a tree of hashes.
///
/// Leaves are hashes of their numbers, and a node is the hash of its two children. Each node is a task, which creates those of its
/// children. Some values are long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Program {
    /// The height of the tree.
    pub height: u32,
    /// A number from which all leaves follow.
    pub seed: u64,
}

impl Program {
    /// Lets tasks compute the result.
    ///
    /// # Errors
    /// If an object was lost.
    pub async fn run(self, context: &Context) -> Result<Bytes, Lost> {
        // The task returns references to the children before they are computed.
        let children = context.submit("children", vec![Input::Data(self.encode())]).get().await?.objects;
        let join = || context.submit("join", children.iter().map(Input::Value).collect());
        // The second task gets values that workers may have dropped after the first.
        let (first, second) = (join().get().await?, join().get().await?);
        Ok(if first.data == second.data { first.data } else { Bytes::new() })
    }

    /// Computes the result without tasks.
    pub fn expected(self) -> Bytes {
        join(&self.children().map(Program::tree))
    }

    fn tree(self) -> Bytes {
        if self.height == 0 { join(&[self.encode()]) } else { join(&self.children().map(Program::tree)) }
    }

    fn children(self) -> [Program; 2] {
        [0, 1].map(|side| Program {
            height: self.height.saturating_sub(1),
            seed: self.seed.wrapping_mul(2) + side,
        })
    }

    fn encode(self) -> Bytes {
        encode(&(self.height, self.seed)).into()
    }
}

/// Returns the functions of the programs.
pub fn functions() -> Functions {
    Functions::new(|context, name, arguments| async move { call(&context, &name, arguments).await })
}

async fn call(context: &Context, name: &str, arguments: Vec<Content>) -> Result<Content, Lost> {
    if name == "join" {
        let values: Vec<Bytes> = arguments.into_iter().map(|argument| argument.data).collect();
        return Ok(Content::data(join(&values)));
    }
    let argument = arguments.first().ok_or(Lost)?;
    let (height, seed) = decode(&argument.data).map_err(|_| Lost)?;
    let program = Program { height, seed };
    let children =
        || program.children().map(|child| context.submit("tree", vec![Input::Data(child.encode())]));
    match name {
        "children" => Ok(Content { data: Bytes::new(), objects: children().into() }),
        _ if height == 0 => Ok(Content::data(program.tree())),
        _ => {
            let children = children();
            context.submit("join", children.iter().map(Input::Value).collect()).get().await
        }
    }
}

/// Returns the hash of some values. Every third one is repeated to a length of 2,048 bytes.
fn join(values: &[Bytes]) -> Bytes {
    let mut hash = Sha256::new();
    values.iter().for_each(|value| hash.update(value));
    let hash: [u8; 32] = hash.finalize().into();
    if hash[0].is_multiple_of(3) { hash.repeat(64).into() } else { hash.to_vec().into() }
}
