//! Links and forms select exactly what the page showed, whatever characters it contains.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::outbox::{self, Status};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter};

use crate::site::{
    Site, between, deliver, encode, link, submit, unescape, user_from_header, write,
};

/// Returns names that would select each other if a character were lost or taken for a wildcard.
fn names(t: &TestDb) -> Vec<&'static str> {
    let mut names = vec![
        "a",
        "ab",
        "a?",
        "a*",
        "a*b",
        "*",
        "a[b]",
        "a%",
        "a%62",
        "a&b=c",
        "a#b",
        "a+b",
        "a b",
        "aä",
        "\"a\"",
        "a ",
        " a",
        " ",
        "a\nb",
        "a\rb",
        "a\r\nb",
        "a\\nb",
        "a\n*",
        "a\u{202e}b",
    ];
    if t.backend != Backend::Postgres {
        names.push("a\0b");
    }
    names
}

async fn site(t: &TestDb) -> Site {
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

/// Opens a list of one dead letter, resubmits its search form, then follows `button` and confirms.
async fn act_on_the_only_match(site: &Site, list: &str, button: &str) {
    let page = site.page(list).await;
    assert_eq!(page.matches("<article>").count(), 1, "{list}: {page}");
    let (up_to_search_form, _) = page.split_once("</form>").unwrap();
    let page = site.page(&format!("?{}", submit(up_to_search_form))).await;
    assert_eq!(
        page.matches("<article>").count(),
        1,
        "{list}, resubmitted: {page}"
    );
    let confirmation = site.page(&link(&page, button)).await;
    let done = site.perform(&submit(&confirmation)).await;
    assert!(done.ends_with("-1"), "{list}: {done}");
}

async fn dead_letters(t: &TestDb) -> Vec<outbox::Model> {
    let mut events = t.outbox().await;
    events.retain(|event| Status::of(event) == Status::DeadLettered);
    events
}

#[on_every_backend]
async fn errors_with_line_breaks_are_retried(t: TestDb) {
    let errors = [
        "refused\nby host",
        "refused\rby host",
        "refused\r\nby host",
        "refused\u{1b}by host",
    ];
    for _ in errors {
        write(&t, "mail", "", "gone").await;
    }
    deliver(&t).await;
    for (event, error) in t.outbox().await.iter().zip(errors) {
        let update =
            outbox::Entity::update_many().col_expr(outbox::Column::LastError, Expr::value(error));
        update
            .filter(outbox::Column::Sequence.eq(event.sequence))
            .exec(&t.db)
            .await
            .unwrap();
    }
    let site = site(&t).await;
    for left in (0..errors.len()).rev() {
        let list = unescape(between(
            &site.page("").await,
            "data-label=\"Dead letters\"><a href=\"",
            "\"",
        ));
        act_on_the_only_match(&site, &list, "Retry all").await;
        assert_eq!(dead_letters(&t).await.len(), left);
    }
}

#[on_every_backend]
async fn every_topic_is_listed_and_deleted_on_its_own(t: TestDb) {
    for topic in names(&t) {
        write(&t, topic, "", "gone").await;
    }
    deliver(&t).await;
    let site = site(&t).await;
    // The first row that is left each time, so that the test does not depend on their order.
    for left in (0..names(&t).len()).rev() {
        let page = site.page("?show=topics").await;
        let shown = unescape(between(
            between(&page, "<td class=\"wide topic\">", "</td>"),
            "\">",
            "</a>",
        ));
        let before = dead_letters(&t).await;
        let list = unescape(between(
            &page,
            "data-label=\"Dead letters\"><a href=\"",
            "\"",
        ));
        act_on_the_only_match(&site, &list, "Delete all").await;
        let after = dead_letters(&t).await;
        assert_eq!(after.len(), left);
        let deleted = &before
            .iter()
            .find(|event| !after.contains(event))
            .unwrap()
            .topic;
        let unquoted = serde_json::from_str::<String>(&shown).ok();
        assert!(
            *deleted == shown || unquoted.as_ref() == Some(deleted),
            "{deleted:?} was deleted for {shown}"
        );
    }
}

#[on_every_backend]
async fn every_ordering_key_survives_the_forms(t: TestDb) {
    for key in names(&t) {
        write(&t, "mail", key, "gone").await;
    }
    deliver(&t).await;
    let site = site(&t).await;
    for key in names(&t) {
        let quoted = encode(&serde_json::to_string(key).unwrap());
        let list = format!("?show=events&state=dead&key={quoted}&quoted=key");
        act_on_the_only_match(&site, &list, "Retry all").await;
        assert!(
            dead_letters(&t)
                .await
                .iter()
                .all(|event| event.ordering_key.as_deref() != Some(key)),
            "{key:?}"
        );
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn every_topic_is_paused_exactly_or_with_a_warning(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    for topic in names(&t) {
        t.execute("DELETE FROM hare_outbox").await;
        write(&t, topic, "", "fine").await;
        let site = site(&t).await;
        let form = site.page(&link(&site.page("").await, "Pause")).await;
        let overview = site.page(&site.perform(&submit(&form)).await).await;
        let wider = topic
            .split_once(['*', '?'])
            .map(|(prefix, _)| format!("{prefix}*"));
        assert_eq!(
            form.contains("cannot be paused on its own"),
            wider.is_some(),
            "{form}"
        );
        let pauses = admin.pauses().await.unwrap();
        assert_eq!(pauses[0].topic, wider.as_deref().unwrap_or(topic));
        assert!(pauses[0].includes(topic), "{topic:?}");

        let confirmation = site.page(&link(&overview, "Resume")).await;
        site.perform(&submit(&confirmation)).await;
        assert!(admin.pauses().await.unwrap().is_empty(), "{topic:?}");
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn every_subscription_is_paused_on_its_own(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let names = [
        "a",
        "A",
        "a#1",
        "a&b=c",
        "a+b",
        "a b",
        "a%62",
        "aä",
        "\"a\"",
        "a\u{202e}b",
        "\"><script>{}",
    ];
    for name in names {
        admin.create_subscription(name).await.unwrap();
    }
    let site = site(&t).await;
    for name in names {
        let overview = site.page(&format!("?subscription={}", encode(name))).await;
        let form = site.page(&link(&overview, "Pause all topics")).await;
        let paused = site.page(&site.perform(&submit(&form)).await).await;
        let subscription = admin.subscription(name).await.unwrap();
        assert_eq!(
            subscription.pauses().await.unwrap()[0]
                .subscription
                .as_deref(),
            Some(name)
        );

        let list = site.page("?show=subscriptions&state=paused").await;
        assert_eq!(list.matches("<td class=\"name\">").count(), 1, "{list}");
        let listed = site
            .page(&unescape(between(
                &list,
                "<td class=\"name\"><a href=\"",
                "\"",
            )))
            .await;
        let confirmation = site.page(&link(&listed, "Resume")).await;
        for page in [
            &overview,
            &form,
            &paused,
            &list,
            &confirmation,
            &site.page("").await,
        ] {
            assert!(!page.contains("<script>"), "{page}");
        }
        site.perform(&submit(&confirmation)).await;
        assert!(subscription.pauses().await.unwrap().is_empty(), "{name:?}");
    }
}

#[on_every_backend]
async fn values_without_the_quoted_marker_are_trimmed_and_otherwise_literal(t: TestDb) {
    for topic in ["a", "\"a\"", "a\nb", "a?"] {
        write(&t, topic, "", "gone").await;
    }
    deliver(&t).await;
    let site = site(&t).await;
    for (sent, topic) in [
        ("%22a%22", "\"a\""),
        ("+a+", "a"),
        ("a%0Ab", "a\nb"),
        ("a%3F", "a?"),
    ] {
        site.confirm(&format!("?act=retry&state=dead&topic={sent}"))
            .await;
        assert!(
            dead_letters(&t)
                .await
                .iter()
                .all(|event| event.topic != topic),
            "{sent}"
        );
    }
}
