//! A program and a test that fail in the way that `BUG` names.

use anyhow::Context;

fn main() -> anyhow::Result<()> {
    let bug = std::env::var("BUG")?;
    let value: u32 = std::env::var("VALUE")?.parse()?;
    match &*bug {
        "first" | "abort" => assert_eq!(value, 0, "unpaid orders"),
        "second" => assert_eq!(value, 0, "unshipped orders"),
        "equal-pay" => assert_eq!(value + 1, 0),
        "equal-ship" => assert_eq!(value + 2, 0),
        "unwrap-pay" => pay(None),
        "unwrap-ship" => ship(None),
        "unwrap-refund" => refund(None),
        "cause-file" => _ = std::fs::read("absent").context("the worker failed")?,
        _ => _ = bug.parse::<u32>().context(format!("order {value}")).context("the worker failed")?,
    }
    Ok(())
}

fn pay(price: Option<u32>) {
    price.unwrap();
}

fn refund(price: Option<u32>) {
    price.unwrap();
}

fn ship(parcel: Option<u32>) {
    parcel.unwrap();
}

#[test]
fn orders() -> anyhow::Result<()> {
    main()
}

#[test]
fn refunds() {
    if std::env::var("BUG").unwrap() == "abort" {
        std::process::abort();
    }
}
