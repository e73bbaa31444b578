// The dialog of everything that changes something: the rights, a form, the plan, then the start.
//
// A deed has `title`, `subject`, `button` and these functions:
//   prepare()     returns {refusal}, or {fields, skipsForm}
//   plan(values)  returns {problem}, or {lines, effect, warnings, start}
//   start()       returns {done, view, search}

import { age, date, el, find, joined, notice, prose, whatToDo } from "./parts.js";

const DONE_MS = 8000;

const dialog = find("dialog");
const form = find("form");
const fieldset = find("fieldset");

let deed;
let plan;
let step = 0; // counts what was shown, so that a late answer never appears beside other values
let doneTimer;

export const field = (label, name, value, attributes) =>
  el("label", label, el("input", { name, value: value ?? "", maxlength: 255, autocapitalize: "off", ...attributes }));
export const checkbox = (label, name, checked) =>
  el("label.choice", el("input", { name, type: "checkbox" }, checked && { checked: "" }), label);
export const credentials = (value) => field("Cloud credentials", "credentials", value, { required: "", placeholder: "SECRET/CLOUD" });
export const more = (isOpen, fields, ...rest) =>
  el("details", isOpen && { open: "" }, el("summary", "More options"), el("div.fields", fields), rest);

/** Shows a message for a few seconds. */
export function announce(severity, text) {
  find("#done").replaceChildren(notice(severity, text));
  clearTimeout(doneTimer);
  doneTimer = setTimeout(() => find("#done").replaceChildren(), DONE_MS);
}

/** Shows the contents below the form, and the button with this id. */
function show(button, ...contents) {
  step += 1;
  find("#plan").replaceChildren(el("div", contents));
  find("#show-plan").hidden = button !== "show-plan";
  find("#start").hidden = button !== "start";
}

/** Returns the answer; nothing after an error, which is shown with the button that `next` gives, or if the user has moved on. */
async function ask(request, waiting, next) {
  show(null, el("p.muted", waiting), el("progress", { "aria-label": waiting }));
  find("#plan").focus(); // not a button: an Enter too many must not start anything
  const asked = step;
  try {
    const answer = await request();
    if (asked === step) return answer;
  } catch (error) {
    if (asked === step) show(next(error), notice("bad", error.message));
  }
}

export async function openDialog(chosen) {
  deed = chosen;
  fieldset.replaceChildren();
  fieldset.disabled = false;
  find("#title").textContent = deed.title;
  find("#subject").textContent = deed.subject;
  find("#start").textContent = deed.button;
  find("#start").classList.toggle("bad", Boolean(deed.isGrave));
  dialog.showModal();
  const answer = await ask(deed.prepare, "Checking your permissions …", () => null);
  if (!answer) return;
  if (answer.refusal) return show(null, notice("warning", prose(answer.refusal)));
  fieldset.append(...(answer.fields ?? []).filter(Boolean));
  show("show-plan");
  if (answer.skipsForm) return form.requestSubmit();
  form.querySelector("input").focus();
  form.querySelector("input").select();
}

/** Without the empty ones, which have defaults. */
function values() {
  const inputs = [...fieldset.querySelectorAll("input")];
  return Object.fromEntries(inputs.map((it) => [it.name, it.type === "checkbox" ? it.checked : it.value]).filter(([, value]) => value));
}

function planned({ lines, effect, warnings }) {
  const line = (value) => el("div", typeof value === "number" ? joined(date(value), age(value)) : value);
  const shown = { ...lines, Context: find("#scope").dataset.context };
  const filled = Object.entries(shown).map(([label, value]) => [label, [value].flat().filter(Boolean)]);
  return [
    el("dl", filled.map(([label, all]) => all.length > 0 && [el("dt", label), el("dd", all.map(line))])),
    el(deed.isGrave ? "p" : "p.muted", effect),
    warnings.map((text) => notice("warning", text)),
  ];
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const answer = await ask(() => deed.plan(values()), deed.waiting ?? "Preparing the plan …", () => "show-plan");
  if (answer?.problem) {
    const { reason, message } = answer.problem;
    show("show-plan", notice("bad", el("p", el("b", `${reason}: `), message), whatToDo(answer.problem)));
  } else if (answer) {
    plan = answer;
    show("start", planned(plan));
  }
  find("footer").scrollIntoView({ block: "nearest" });
});

find("#start").addEventListener("click", async () => {
  fieldset.disabled = true;
  // If the answer was lost, only the same plan is safe to start again.
  const answer = await ask(plan.start, "Starting …", (error) => (error.isFinal ? "show-plan" : "start"));
  fieldset.disabled = false;
  if (!answer) return;
  dialog.close();
  announce("good", answer.done);
  if (answer.view) location.hash = new URLSearchParams({ view: answer.view, search: answer.search });
});

form.addEventListener("input", () => show("show-plan"));
form.addEventListener("invalid", ({ target }) => target.closest("details")?.setAttribute("open", ""), true);
find("#close").addEventListener("click", () => dialog.close());
