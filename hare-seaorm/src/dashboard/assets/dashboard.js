// Keeps the figures of an open page up to date. Everything works without it.
"use strict";
const EVERY = 4000;
const live = document.getElementById("live");

// Who reads, writes or has opened something is not disturbed.
function isInUse(part) {
    const selection = getSelection();
    return part.contains(document.activeElement) || part.querySelector("details[open], :checked")
        || (!selection.isCollapsed && selection.containsNode(part, true));
}

async function renew() {
    const parts = [...document.querySelectorAll("[data-live]")].filter((part) => !isInUse(part));
    if (document.hidden || parts.length === 0) return;
    try {
        const answer = await fetch(location.href, { redirect: "error" });
        if (!answer.ok) throw answer.status;
        const page = new DOMParser().parseFromString(await answer.text(), "text/html");
        for (const part of parts) {
            const next = page.getElementById(part.id);
            if (next && !isInUse(part)) part.replaceWith(document.adoptNode(next));
        }
        live.textContent = document.querySelector("[data-live]") ? "Live" : "";
        live.removeAttribute("title");
    } catch {
        live.textContent = "Update failed";
        live.title = "Could not refresh the page at " + new Date().toLocaleTimeString();
    }
}

// A refresh replaces the list, so the listener is on the document.
document.addEventListener("change", ({ target }) => {
    if (!target.matches(".selection input")) return;
    const rows = [...target.form.querySelectorAll("[name=row]")];
    const all = target.form.querySelector("[data-select-all]");
    if (target === all) for (const row of rows) row.checked = all.checked;
    all.checked = rows.every((row) => row.checked);
    all.indeterminate = !all.checked && rows.some((row) => row.checked);
});
document.documentElement.classList.add("scripted");

if (document.querySelector("[data-live]")) {
    live.textContent = "Live";
    (async () => {
        let took = 0;
        for (;;) {
            // What the server has much work with is asked for less often.
            await new Promise((resolve) => setTimeout(resolve, Math.max(EVERY, 20 * took)));
            const began = performance.now();
            await renew();
            took = performance.now() - began;
        }
    })();
    document.addEventListener("visibilitychange", renew);
}
