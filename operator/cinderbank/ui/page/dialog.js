// The dialog for every mutation. It checks permissions, shows a form and then the plan, and starts the mutation.
//
// A mutation has `title`, `subject`, `button`, optionally `waiting` (progress text) and `isDangerous`, and these functions:
//   prepare()     returns {refusal}, or {fields, skipsForm} and optionally a more exact `title`
//   plan(values)  returns {problem}, or {lines, effect, warnings, start}
//   start()       returns {done, view, search}

import { age, date, el, find, joinParts, notice, prose, advice } from "./parts.js";

const ANNOUNCEMENT_MS = 8000;

const dialog = find("dialog");
const form = find("form");
const fieldset = find("fieldset");

let mutation;
let plan;
let contentVersion = 0; // increases with each `show`, so that a late response never appears beside changed form values
let announcementTimer;

export const field = (label, name, value, attributes) =>
  el("label", label, el("input", { name, value: value ?? "", maxlength: 255, autocapitalize: "off", ...attributes }));
export const checkbox = (label, name, checked) =>
  el("label.choice", el("input", { name, type: "checkbox" }, checked && { checked: "" }), label);
export const credentialsField = (value) => field("Cloud credentials", "credentials", value, { required: "", placeholder: "SECRET/CLOUD" });
export const usesClusterBank = ({ credentials }) => credentials.startsWith("cluster:");
export const hiddenField = (name, value) => el("input", { name, value, type: "hidden" });
export const moreOptions = (isOpen, fields, ...rest) =>
  el("details", isOpen && { open: "" }, el("summary", "More options"), el("div.fields", fields), rest);

/** Shows a message for a few seconds. */
export function announce(severity, text) {
  find("#done").replaceChildren(notice(severity, text));
  clearTimeout(announcementTimer);
  announcementTimer = setTimeout(() => find("#done").replaceChildren(), ANNOUNCEMENT_MS);
}

/** Shows the contents below the form, and the button with this id. */
function show(buttonId, ...contents) {
  contentVersion += 1;
  find("#plan").replaceChildren(el("div", contents));
  find("#show-plan").hidden = buttonId !== "show-plan";
  find("#start").hidden = buttonId !== "start";
}

// The last parts of a field's path in the API, where the form has another name for it.
const INPUT_NAMES = {
  availabilityZone: "zone", bankRef: "bank", cloudCredentialsRef: "credentials", matchLabels: "labels", persistentVolumeClaim: "claim",
};

/** Returns the visible input for a path such as spec.retention.keepDaily. */
function inputOf(path) {
  const parts = path.split(".");
  const alias = parts.map((part) => Object.hasOwn(INPUT_NAMES, part) && INPUT_NAMES[part]).find(Boolean);
  const name = alias ?? parts.findLast((part) => !/^\d+$/.test(part));
  return [...fieldset.querySelectorAll("label input")].find((input) => input.name === name);
}

/** Returns an error in which the form's labels replace the paths of the API, and marks the fields that it names. */
function inTermsOfTheForm(message) {
  // Quoted text is the user's own, and stays as it is.
  return message.replace(/'[^']*'|\b(?:request|spec)(?:\.\w+)+/g, (path) => {
    if (path === "spec.retention") return "Retention";
    const input = !path.startsWith("'") && inputOf(path);
    if (!input) return path;
    input.ariaInvalid = "true";
    input.closest("details")?.setAttribute("open", "");
    return `“${input.closest("label").textContent.split(/,| \(/)[0]}”`;
  });
}

/** Returns the response, or undefined if the dialog has changed meanwhile or the request fails, which shows the error. */
async function requestWithProgress(request, progressText, buttonAfterError) {
  show(null, el("p.muted", progressText), el("progress", { "aria-label": progressText }));
  find("#plan").focus(); // not a button, so that an extra Enter cannot start anything
  const startVersion = contentVersion;
  try {
    const response = await request();
    if (startVersion === contentVersion) return response;
  } catch (error) {
    if (startVersion === contentVersion) show(buttonAfterError(error), notice("bad", inTermsOfTheForm(error.message)));
  }
}

export async function openDialog(chosen) {
  mutation = chosen;
  fieldset.replaceChildren();
  fieldset.disabled = false;
  find("#title").textContent = mutation.title;
  find("#subject").textContent = mutation.subject;
  find("#start").textContent = mutation.button;
  find("#start").classList.toggle("bad", Boolean(mutation.isDangerous));
  dialog.showModal();
  const response = await requestWithProgress(mutation.prepare, "Checking your permissions …", () => null);
  if (!response) return;
  if (response.refusal) return show(null, notice("warning", prose(response.refusal)));
  if (response.title) find("#title").textContent = response.title;
  fieldset.append(...(response.fields ?? []).filter(Boolean));
  show("show-plan");
  if (response.skipsForm) return form.requestSubmit();
  form.querySelector("input").focus();
  form.querySelector("input").select();
}

/** Returns the form's values by name. Omits empty ones, so that their defaults apply. */
function formValues() {
  const valueOf = (input) => (input.type === "checkbox" ? input.checked : input.value.trim()); // phones add a space after a word
  const entries = [...fieldset.querySelectorAll("input")].map((input) => [input.name, valueOf(input)]);
  return Object.fromEntries(entries.filter(([, value]) => value));
}

function renderPlan({ lines, effect, warnings }) {
  const line = (value) => el("div", typeof value === "number" ? joinParts(date(value), age(value)) : value);
  const shown = { ...lines, Context: find("#scope").dataset.context };
  const entries = Object.entries(shown).map(([label, value]) => [label, [value].flat().filter(Boolean)]);
  return [
    el("dl", entries.map(([label, all]) => all.length > 0 && [el("dt", label), el("dd", all.map(line))])),
    el(mutation.isDangerous ? "p" : "p.muted", effect),
    warnings.map((text) => notice("warning", text)),
  ];
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  for (const input of fieldset.querySelectorAll("input")) input.ariaInvalid = null;
  const response = await requestWithProgress(() => mutation.plan(formValues()), mutation.waiting ?? "Preparing the plan …", () => "show-plan");
  if (response?.problem) {
    const { reason, message } = response.problem;
    show("show-plan", notice("bad", el("p", el("b", `${reason}: `), inTermsOfTheForm(message)), advice(response.problem)));
  } else if (response) {
    plan = response;
    show("start", renderPlan(plan));
  }
  find("footer").scrollIntoView({ block: "nearest" });
});

find("#start").addEventListener("click", async () => {
  fieldset.disabled = true;
  // If the response was lost, only the same plan is safe to start again.
  const response = await requestWithProgress(plan.start, "Starting …", (error) => (error.isFinal ? "show-plan" : "start"));
  fieldset.disabled = false;
  if (!response) return;
  dialog.close();
  announce("good", response.done);
  if (response.view) location.hash = new URLSearchParams({ view: response.view, search: response.search });
});

form.addEventListener("input", () => show("show-plan"));
form.addEventListener("invalid", ({ target }) => target.closest("details")?.setAttribute("open", ""), true);
find("#close").addEventListener("click", () => dialog.close());
