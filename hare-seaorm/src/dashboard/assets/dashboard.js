// Refreshes a page that has a `data-live` element, and adds "Select all". Everything else works
// without this script.
//
// Invariant: a page says "Live" only while its content is at most `MAX_LIVE_AGE` old and its last
// refresh succeeded. Otherwise it shows the time of its content. Tested in
// `tests/dashboard/freshness.rs`.
"use strict";

// Durations are in milliseconds.
const MIN_INTERVAL = 4_000;
const MAX_RETRY_INTERVAL = 30_000;
const MAX_LIVE_AGE = 10_000;
const TIMEOUT = 60_000;
// How much later than expected a refresh may complete before the page warns.
const GRACE_PERIOD = 5_000;
// The interval, as a multiple of the last response time. It limits the load of an expensive page.
const INTERVAL_FACTOR = 20;

const LOGIN_HINT = "You may have to log in again.";

const main = document.querySelector("main");
// The server caches expensive counts, so the content can be older than its request.
const contentAge = () => Number(main.dataset.age);

// These times come from `Date.now`, because `performance.now` can stop while the device sleeps.
let updatedAt = Date.now() - performance.now() - contentAge();
let dueAt = Date.now() + MIN_INTERVAL;
let responseTime = 0;
// The request in flight, or null.
let request = null;
// Why the last refresh failed, or null.
let failure = null;

const statusLabel = document.getElementById("live");
const warning = document.createElement("div");
warning.id = "stale";
warning.role = "alert";
document.body.append(warning);

function isRefreshable() {
    return main.querySelector("[data-live]") !== null;
}

// A selection pauses the refresh, which could otherwise move or remove what is selected.
function hasSelection() {
    const part = main.querySelector("[data-live]");
    const text = getSelection();
    return part.querySelector("[name=row]:checked") !== null
        || (!text.isCollapsed && text.containsNode(part, true));
}

// Identifies a node among its siblings. A link, a checkbox or a row is identified by its target,
// so that the focus never passes to another event.
function keyOf(node) {
    if (node.nodeType !== Node.ELEMENT_NODE) return node.nodeName;
    const target = node.matches("article, tr, li") ? node.querySelector("a") : node;
    const attributes = ["href", "name", "value"].map((name) => target?.getAttribute(name));
    const heading = node.querySelector(":scope > :is(h2, summary)")?.textContent;
    return JSON.stringify([node.nodeName, node.id, node.classList[0], heading, attributes]);
}

// Makes `node` equal to `next`. It keeps the nodes that both have, and with them the focus, typed
// input, open details and scroll positions.
function patch(node, next) {
    if (node.isEqualNode(next)) return;
    if (node.nodeType !== Node.ELEMENT_NODE) {
        node.data = next.data;
        return;
    }
    for (const name of new Set([...node.getAttributeNames(), ...next.getAttributeNames()])) {
        const value = next.getAttribute(name);
        if (name === "open" || value === node.getAttribute(name)) continue;
        if (value === null) node.removeAttribute(name);
        else node.setAttribute(name, value);
    }
    const unmatched = Map.groupBy(node.childNodes, keyOf);
    const children = [...next.childNodes].map((child) => {
        const match = unmatched.get(keyOf(child))?.shift();
        if (match) patch(match, child);
        return match ?? child;
    });
    // Remove first, because a node that has to move loses the focus.
    for (const child of [...unmatched.values()].flat()) child.remove();
    let position = node.firstChild;
    for (const child of children) {
        if (child === position) position = child.nextSibling;
        else node.insertBefore(child, position);
    }
}

// Returns the current `main` element of this page. Throws an error with a message for the user.
async function fetchMain(signal) {
    let response, text;
    try {
        response = await fetch(location.href, { redirect: "manual", signal });
        text = await response.text();
    } catch {
        throw new Error(
            signal.aborted ? "The server did not answer in time." : "The server is unreachable.",
        );
    }
    const page = new DOMParser().parseFromString(text, "text/html");
    const next = page.querySelector("header #live") && page.querySelector("main");
    if (response.ok && next) return next;
    if (response.status < 400) {
        throw new Error(`The server answered with another page. ${LOGIN_HINT}`);
    }
    const title = next?.querySelector("h1")?.textContent;
    const answer = `The server answered ${response.status}${title ? ` (${title})` : ""}.`;
    throw new Error([401, 403].includes(response.status) ? `${answer} ${LOGIN_HINT}` : answer);
}

async function refreshPage() {
    if (request || document.hidden || !isRefreshable() || hasSelection()) return;
    request = { startedAt: Date.now(), controller: new AbortController() };
    const stopwatch = performance.now();
    try {
        const next = await fetchMain(request.controller.signal);
        failure = null;
        if (hasSelection()) return;
        // The result of the user's action stays until they leave the page.
        const notice = main.querySelector(":scope > .done");
        next.querySelector(":scope > .done")?.remove();
        if (notice) next.prepend(notice.cloneNode(true));
        patch(main, next);
        updatedAt = request.startedAt - contentAge();
    } catch (error) {
        failure = error.message;
    } finally {
        responseTime = performance.now() - stopwatch;
        const interval = Math.max(MIN_INTERVAL, INTERVAL_FACTOR * responseTime);
        dueAt = Date.now() + (failure ? Math.min(interval, MAX_RETRY_INTERVAL) : interval);
        request = null;
        showStatus();
    }
}

// Returns why a refreshable page is behind its schedule, or null if it is not.
function staleReason() {
    const selectionHint = hasSelection() ? "Clear the selection to resume updates." : null;
    if (failure) return selectionHint ? `${failure} ${selectionHint}` : failure;
    if (Date.now() < dueAt + responseTime + GRACE_PERIOD) return null;
    if (selectionHint) return selectionHint;
    return document.hidden ? "Updates resume when this tab is visible." : "Waiting for the server.";
}

// Formats a time in UTC, like the other times of the dashboard. Omits today's date.
function formatTime(time) {
    const [date, clock] = new Date(time).toISOString().split(/[T.]/);
    const isToday = new Date(Date.now()).toISOString().startsWith(date);
    return isToday ? `${clock} UTC` : `${date} ${clock} UTC`;
}

function showStatus() {
    const reason = isRefreshable() ? staleReason() : null;
    const isLive = isRefreshable() && !reason && Date.now() - updatedAt <= MAX_LIVE_AGE;
    document.documentElement.classList.toggle("stale", isRefreshable() && !isLive);

    // Screen readers announce each change of these two elements, so change them only if needed.
    const label = isLive ? "Live" : `As of ${formatTime(updatedAt)}`;
    if (statusLabel.textContent !== label) statusLabel.textContent = label;
    const next = warning.cloneNode();
    if (reason) {
        const create = (tag, fields) => Object.assign(document.createElement(tag), fields);
        const since = create("b", { textContent: "Not updated since " });
        const dateTime = new Date(updatedAt).toISOString();
        since.append(create("time", { dateTime, textContent: formatTime(updatedAt) }), ".");
        // An empty link leads to the current page.
        next.append(since, ` ${reason} `, create("a", { href: "", textContent: "Reload" }));
    }
    next.classList.toggle("bad", failure !== null);
    patch(warning, next);
}

function tick({ isForced = false } = {}) {
    if (request && Date.now() - request.startedAt > TIMEOUT) request.controller.abort();
    if (isForced || Date.now() >= dueAt) refreshPage();
    showStatus();
}

setInterval(tick, 1000);
document.addEventListener("visibilitychange", () => tick({ isForced: true }));
showStatus();

// `autocomplete="off"` keeps a browser from restoring fields by position on a reloaded page. A page
// from the back/forward cache keeps its fields, which would then contradict its content.
addEventListener("pageshow", ({ persisted }) => {
    if (!persisted) return;
    for (const form of document.querySelectorAll("form[method=get]")) form.reset();
    for (const box of document.querySelectorAll("[data-select-all]")) box.indeterminate = false;
    tick({ isForced: true });
});

// A refresh can add the list, so the listener is on the document.
document.addEventListener("change", ({ target }) => {
    if (!target.matches(".selection input")) return;
    const rows = [...target.form.querySelectorAll("[name=row]")];
    const all = target.form.querySelector("[data-select-all]");
    if (target === all) for (const row of rows) row.checked = all.checked;
    all.checked = rows.every((row) => row.checked);
    all.indeterminate = !all.checked && rows.some((row) => row.checked);
});
document.documentElement.classList.add("scripted");
