//! The declaration of requests and their replies.

/// Makes message types requests: `Get -> Option<String>;`. The name by which servers tell requests apart is that of
/// the type, or the one after `as`.
#[macro_export]
macro_rules! requests {
    ($($request:ident -> $reply:ty $(, as $name:literal)?;)+) => { $(
        impl stormglass_sim::net::rpc::Request for $request {
            type Reply = $reply;
            const NAME: &'static str = [$($name,)? stringify!($request)][0];
        }
    )+ };
}
