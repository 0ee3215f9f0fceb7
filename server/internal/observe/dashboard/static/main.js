// The dashboard's shell: tabs, theme and login.

import { askCancel, canAct, drawDialog, forgetActions } from "./actions.js";
import { ask, recall, remember } from "./api.js";
import { commands } from "./commands.js";
import { byId, h, render } from "./dom.js";
import { sentence } from "./format.js";
import { problems, verdict } from "./health.js";
import { keys } from "./keys.js";
import { clients, logs } from "./lists.js";
import { metrics } from "./metrics.js";
import { overview } from "./overview.js";
import { empty } from "./parts.js";
import { slots } from "./slots.js";
import { changed, errorOf, latest, reset, start, state } from "./state.js";
import { dismissTasks, tasks } from "./tasks.js";

/** Keyed by URL fragment. */
const sections = new Map(Object.entries({ overview, metrics, keys, commands, slots, clients, logs }));
const current = () => sections.get(location.hash.slice(1)) ?? overview;

const themes = ["auto", "light", "dark"];
const theme = () => recall("theme") ?? "auto";
const user = /** @type {HTMLInputElement} */ (byId("user"));
const password = /** @type {HTMLInputElement} */ (byId("password"));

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
  reset(true);
  try {
    remember("token", (await ask("login", 10, { user: user.value.trim(), password: password.value })).token);
    password.value = "";
    reset(false);
  } catch (error) {
    reset(true, /** @type {Error} */ (error).message);
    password.select();
  }
}

function draw() {
  const status = latest("status");
  const section = current();
  const [style, text] = status ? verdict(status.cluster) : ["", ""];
  const stop = h("button", { disabled: !canAct(), onclick: askCancel }, "Stop");
  document.documentElement.dataset.theme = theme();
  document.title = status ? `${text} · ${section.title} · ringcache` : "ringcache";

  render(byId("health"), status && h("span.badge", { "data-state": style }, text));
  render(byId("tabs"), status && [...sections].map(([name, s]) => h("a", { href: `#${name}`, "aria-current": s === section && "page" }, s.title)));
  render(byId("tools"), [
    h("button.quiet", { id: "theme", "aria-label": `Theme: ${theme()}`, title: "Change the theme", onclick: nextTheme }, h("i.half"), h("span", {}, theme())),
    status?.user !== undefined && h("button.quiet", { id: "logout", title: `Logged in as ${status.user}`, onclick: logOut }, "Log out"),
    status?.certificate_user !== undefined && h("span.faint", { title: "Logged in by certificate" }, status.certificate_user),
    status?.users && status.user === undefined && h("button.quiet", { id: "switch", onclick: () => reset(true) }, "Log in"),
  ]);
  render(byId("trouble"), problems(status, section.queries()));
  byId("main").classList.toggle("old", state.goneSince > 0);
  render(byId("main"), status ? [tasks(status, stop), section.draw(status)] : !state.needsLogin && errorOf("status") === "" && empty("Loading…"));

  render(byId("refused"), state.refusal !== "" && sentence(state.refusal));
  const form = byId("login");
  if (form.hidden === state.needsLogin) {
    form.hidden = !state.needsLogin;
    forgetActions();
    password.focus();
  }
  drawDialog();
}

byId("login").addEventListener("submit", logIn);
addEventListener("hashchange", () => {
  scrollTo(0, 0);
  dismissTasks();
  changed();
});
addEventListener("storage", () => (state.needsLogin ? reset(false) : changed())); // another tab has logged in, or has changed the theme
start(() => [{ name: "status", every: 1 }, ...(latest("status") ? current().queries() : [])], draw);
