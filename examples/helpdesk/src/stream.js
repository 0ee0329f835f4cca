// A shared worker that holds one stream of server-sent events for all tabs.
//
// Over HTTP/1.1, a browser opens at most six connections to a server. With a stream per tab, six
// tabs would leave none for other requests.
const tabs = new BroadcastChannel("tickets");
let events;
let status;

// `JSON.parse` alone rounds integers above 2^53, so that different keys become equal.
const exact = (_, value, context) =>
  Number.isInteger(value) && !Number.isSafeInteger(value) ? context.source : value;

function setStatus(next) {
  status = next;
  tabs.postMessage({ status });
}

// The browser reconnects by itself, and sends `Last-Event-ID`.
function connect() {
  status = "Connecting";
  events = new EventSource("/events");
  // A new stream does not resume, so the tabs that are already open may have missed changes.
  events.addEventListener("position", () => tabs.postMessage({ reload: true }), { once: true });
  events.addEventListener("position", () => setStatus("Live"), { once: true });
  // The stream stays open while the database is unavailable. A resumed stream sends `current` too.
  events.addEventListener("stale", () => setStatus("Reconnecting"));
  events.addEventListener("current", () => setStatus("Live"));
  events.addEventListener("reload", () => tabs.postMessage({ reload: true }));
  events.onmessage = (event) => tabs.postMessage({ change: JSON.parse(event.data, exact) });
  events.onerror = () => {
    const isClosed = events.readyState === EventSource.CLOSED;
    setStatus(isClosed ? "Disconnected: reload the page" : "Reconnecting");
  };
}

// Runs for each tab that opens or reloads the page.
onconnect = () => {
  if (!events || events.readyState === EventSource.CLOSED) connect();
  tabs.postMessage({ status });
};
