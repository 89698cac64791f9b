//! Random names for instances.

const ADJECTIVES: [&str; 32] = [
    "able", "brave", "bright", "calm", "clean", "clever", "cosmic", "curious", "daring", "eager",
    "fair", "fast", "gentle", "golden", "happy", "honest", "humble", "keen", "kind", "lively",
    "lucky", "merry", "modest", "noble", "patient", "proud", "quiet", "smart", "solid", "sunny",
    "tidy", "wise",
];
const ANIMALS: [&str; 32] = [
    "badger", "bear", "bee", "bison", "camel", "cat", "crane", "deer", "dolphin", "eagle",
    "falcon", "ferret", "fox", "gecko", "goose", "hare", "heron", "horse", "koala", "lark", "lynx",
    "mole", "moose", "otter", "owl", "panda", "rabbit", "raven", "robin", "seal", "swan", "tiger",
];

/// Returns a name such as `brave-otter-512`.
pub(super) fn random() -> String {
    let pick = |words: [&'static str; 32]| words[rand::random_range(0..words.len())];
    format!("{}-{}-{}", pick(ADJECTIVES), pick(ANIMALS), rand::random_range(100..1000))
}
