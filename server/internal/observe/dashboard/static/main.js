// The dashboard's shell: sections, health, theme and login.

import { forgetActions, tasks } from "./actions.js";
import { ask, recall, remember } from "./api.js";
import { byId, h, render } from "./dom.js";
import { clock, sentence, some } from "./format.js";
import { clients, logs, slowlog } from "./lists.js";
import { alive, overview } from "./overview.js";
import { empty } from "./parts.js";
import { resources } from "./resources.js";
import { slots } from "./slots.js";
import { changed, errorOf, latest, reset, start, state } from "./state.js";

/** Keyed by URL fragment. */
const sections = new Map(Object.entries({ overview, resources, slots, slowlog, clients, logs }));
const current = () => sections.get(location.hash.slice(1)) ?? overview;

const themes = ["auto", "light", "dark"];
const theme = () => recall("theme") ?? "auto";
const password = /** @type {HTMLInputElement} */ (byId("password"));

/** Returns the cluster's most severe condition. @param {Cluster} cluster @returns {[style: string, text: string]} */
function health({ nodes, slots, unknown_since }) {
  const down = nodes.filter((m) => !alive(m)).length;
  if (state.goneSince) return ["critical", "No connection"];
  if (unknown_since) return ["critical", "No majority"];
  if (slots.unserved > 0) return ["critical", `${some(slots.unserved, "slot")} not served`];
  if (down > 0) return ["warning", `${some(down, "node")} down`];
  if (slots.under_replicated > 0) return ["warning", "Copies are missing"];
  if (nodes.some((m) => m.state === "suspect")) return ["warning", "A node is silent"];
  return ["up", "Healthy"];
}

/** Returns why the displayed data may be unreliable, or "". @param {Status | undefined} status */
function trouble(status) {
  if (state.goneSince) {
    return `The node that serves this page has not answered since ${clock(state.goneSince)}, so what you see is old. ` +
      "The cluster may be well: the page of any other node shows it. This page keeps trying.";
  }
  if (errorOf("status")) return sentence(errorOf("status"));
  const since = status?.cluster.unknown_since;
  return since ? `No majority of the nodes has answered ${status.self} since ${clock(since)}. It serves no keys, and shows the others as they were then.` : "";
}

function nextTheme() {
  remember("theme", themes[(themes.indexOf(theme()) + 1) % themes.length]);
  changed();
}

async function logOut() {
  await ask("logout", 5, {}).catch(() => {}); // even if this fails, the session is unusable without its token
  remember("token", "");
  reset(true);
}

/** @param {Event} e */
async function logIn(e) {
  e.preventDefault();
  render(byId("refused"), null);
  try {
    remember("token", (await ask("login", 10, { password: password.value })).token);
    password.value = "";
    reset(false);
  } catch (error) {
    render(byId("refused"), sentence(/** @type {Error} */ (error).message));
    password.select();
  }
}

function draw() {
  const status = latest("status");
  const section = current();
  const [style, text] = status ? health(status.cluster) : ["", ""];
  const problem = trouble(status);
  document.documentElement.dataset.theme = theme();
  document.title = status ? `${text} · ${section.title} · ringcache` : "ringcache";

  render(byId("health"), status && h("span.badge", { "data-state": style }, text));
  render(byId("tabs"), status && [...sections].map(([name, s]) => h("a", { href: `#${name}`, "aria-current": s === section && "page" }, s.title)));
  render(byId("tools"), [
    h("button.quiet", { id: "theme", "aria-label": `Theme: ${theme()}`, title: "Change the theme", onclick: nextTheme }, h("i.half"), h("span", {}, theme())),
    status?.password && h("button.quiet", { id: "logout", onclick: logOut }, "Log out"),
  ]);
  render(byId("trouble"), problem !== "" && h("p.note.bad", {}, problem));
  byId("main").classList.toggle("old", state.goneSince > 0);
  render(byId("main"), status ? [tasks(), section.draw(status)] : !state.needsLogin && problem === "" && empty("Loading…"));

  const form = byId("login");
  if (form.hidden === state.needsLogin) {
    form.hidden = !state.needsLogin;
    forgetActions();
    password.focus();
  }
}

byId("login").addEventListener("submit", logIn);
addEventListener("hashchange", () => {
  scrollTo(0, 0);
  changed();
});
addEventListener("storage", () => (state.needsLogin ? reset(false) : changed())); // another tab has logged in, or has changed the theme
start(() => [{ name: "status", every: 1 }, ...(latest("status") ? current().queries() : [])], draw);
