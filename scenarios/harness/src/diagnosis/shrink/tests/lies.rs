//! Byzantine nodes: a failure is reduced to the fewest lies, and the outcome lists them.

use std::cell::Cell;
use std::rc::Rc;

use super::{LocalCandidates, check, search};
use crate::campaign::Recipe;
use crate::diagnosis::shrink::CandidateCost;
use crate::run;
use crate::story::lies::Lies;
use crate::{Stage, Story};

/// A general sends twenty numbers to each of three others, of whom none may receive two wrong ones.
async fn numbers(stage: Stage) {
    let nodes = ["a", "b", "c", "d"].map(str::to_owned);
    let lies = Lies::draw(&stage, &nodes, 1);
    let Some(general) = nodes.iter().find(|node| lies.is_liar(node)) else { return };
    let liar = lies.liar(general, |_, number: &u64, _| Some((number + 100, "a wrong number".into())));
    assert_eq!(liar.send(general, 1), [1], "Byzantine nodes tell each other the truth");
    for receiver in nodes.iter().filter(|node| *node != general) {
        let is_wrong = |number: &u64| liar.send(receiver, *number).iter().any(|received| *received >= 100);
        if (0..20).filter(is_wrong).count() >= 2 {
            stage.fail("no one receives two wrong numbers", receiver.as_str());
        }
    }
}

/// A server answers a user twenty times. A lie lasts: all later answers are wrong, too.
async fn answers(stage: Stage) {
    let lies = Lies::draw_false(&stage, &["server".to_owned()], 1);
    let is_wrong = Rc::new(Cell::new(false));
    let begins = is_wrong.clone();
    let liar = lies.liar("server", move |_, answer: &u64, _| {
        begins.set(true);
        Some((*answer, "a wrong answer from now on".into()))
    });
    let answer = |number| {
        liar.send("user", number);
        is_wrong.get()
    };
    if (0..20).filter(|number| answer(*number)).count() >= 5 {
        stage.fail("no user gets five wrong answers", "");
    }
}

fn is_failing(story: &Story, recipe: &Recipe) -> bool {
    run::once(story, &recipe.clone().request(), None).verdict.is_failure()
}

/// A persistent lie counts once, however often the server repeats it in the first run.
#[test]
fn a_lasting_lie_is_one() {
    let story = Story::new("test/answers", "c", answers);
    let recipe = |seed| Recipe::of_seed(story.name(), seed, None);
    let fails = |seed: &u64| is_failing(&story, &recipe(*seed));
    let mut lies = Vec::new();
    for seed in (0..30).filter(fails).take(5) {
        let mut here = LocalCandidates::new(story.clone(), recipe(seed));
        let shrunk = search(&mut here, CandidateCost::Low, &mut |_| ())
            .expect("a run in this process cannot fail to start");
        assert_eq!(shrunk.after.to_string(), "one lie");
        lies.push(shrunk.before.to_string());
    }
    assert!(lies.iter().any(|before| before != "one lie"), "{lies:?}");
}

#[test]
fn a_failure_is_reduced_to_the_fewest_lies() {
    let story = Story::new("test/numbers", "c", numbers);
    let recipe = |seed| Recipe::of_seed(story.name(), seed, None);
    let fails = |seed: &u64| is_failing(&story, &recipe(*seed));
    let failing: Vec<u64> = (0..30).filter(fails).collect();
    assert!((5..25).contains(&failing.len()), "{failing:?}");
    for seed in failing.into_iter().take(3) {
        let mut here = LocalCandidates::new(story.clone(), recipe(seed));
        let shrunk = search(&mut here, CandidateCost::Low, &mut |_| ())
            .expect("a run in this process cannot fail to start");
        assert_eq!(check(&mut here, &shrunk), Ok(()));
        assert_eq!(shrunk.after.to_string(), "two lies");
        let outcome = here.run(&shrunk.finding.recipe.overrides).0;
        let lies = outcome.weather.iter().filter(|line| line.ends_with(": a wrong number"));
        assert_eq!(lies.count(), 2, "{:?}", outcome.weather);
    }
}
