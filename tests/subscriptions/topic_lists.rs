//! A subscription's topics are a set, and `abandon_topics` applies only to subscriptions.

use hare_seaorm_tests::cli::run;
use hare_seaorm_tests::subscriptions::{admin, assert_error, relay_of, status_of};
use hare_seaorm_tests::{TestDb, on_backends};

#[on_backends(sqlite)]
async fn the_order_and_repetition_of_topics_do_not_matter(t: TestDb) {
    let admin = admin(&t);
    let create = |topics: &[&str]| {
        admin
            .create_subscription("mail")
            .topics(topics.iter().copied())
    };
    assert!(create(&["a", "b.*"]).await.unwrap());
    assert!(!create(&["b.*", "a"]).await.unwrap());
    assert!(!create(&["a", "b.*", "a"]).await.unwrap());
    let search = admin.create_subscription("search");
    assert!(search.together_with("mail", ["b.*", "a"]).await.unwrap());
    let (declared, _) = relay_of(&t, "mail", &["b.*", "a"]);
    declared.register_subscriptions().await.unwrap();

    assert_error(create(&["a", "a"]).await, &["already exists"]);
    assert_error(create(&["b.*", "a", "c"]).await, &["already exists"]);
    assert_eq!(status_of(&t, "mail").await.topics, ["a", "b.*"]);
}

#[on_backends(sqlite)]
async fn the_command_accepts_the_same_topics_in_another_order(t: TestDb) {
    for (first, second, expected) in [
        ("--topic=a", "--topic=b", 0),
        ("--topic=b", "--topic=a", 0),
        ("--topic=b", "--topic=c", 2),
    ] {
        let arguments = ["subscriptions", "create", "mail", first, second];
        let (code, _, errors) = run(&t.url, &arguments).await;
        assert_eq!(code, expected, "{arguments:?}: {errors}");
    }
}
