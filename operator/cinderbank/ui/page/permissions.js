// Disables the buttons that the user may not use (ui/permissions.py). Until the answer is there, the dialog refuses.

import { call, el, prose } from "./parts.js";

const MAX_AGE_MS = 60_000;
const MAX_NAMED_NAMESPACES = 3;

const answers = new Map(); // by namespace: {refusals, isAdministrator, at}
let isAsking = false;

const isCurrent = (answer) => answer && Date.now() - answer.at < MAX_AGE_MS;

/** Returns the attributes of a button for this action in this namespace. */
export function guard(namespace, action) {
  const refusal = answers.get(namespace)?.refusals[action];
  return { "data-namespace": namespace, ...(refusal && { disabled: "", title: refusal.replaceAll("`", ""), "data-refusal": refusal }) };
}

/** Asks about the namespaces of the buttons on the page, from the top. Calls `redraw` after each answer that changes them. */
export async function askForPermissions(redraw) {
  if (isAsking) return;
  isAsking = true;
  try {
    for (const { dataset: { namespace } } of document.querySelectorAll("button[data-namespace]")) {
      const before = answers.get(namespace);
      if (isCurrent(before) || [...answers.values()].some((each) => each.isAdministrator && isCurrent(each))) continue;
      // After an error, the last answer stays for another while. The notices report an outage.
      const answer = await call("permissions", { namespace }).catch(() => ({ refusals: before?.refusals ?? {} }));
      if (answer.isAdministrator) answers.clear();
      answers.set(namespace, { ...answer, at: Date.now() });
      if (JSON.stringify(answer.refusals) !== JSON.stringify(before?.refusals ?? {})) redraw();
    }
  } finally {
    isAsking = false;
  }
}

/** Says why the disabled buttons among these nodes are disabled, because a phone shows no tooltips. */
export function refusalNotes(nodes) {
  const disabled = nodes.filter(Boolean).flatMap((node) => [...node.querySelectorAll("button[data-refusal]")]);
  const ofFiles = disabled.find((button) => button.dataset.deed === "files");
  const namespaces = [...new Set(disabled.filter((button) => button.dataset.deed !== "files").map((button) => button.dataset.namespace))];
  const names = namespaces.slice(0, MAX_NAMED_NAMESPACES).join(", ") + (namespaces.length > MAX_NAMED_NAMESPACES ? ", …" : "");
  const texts = [
    names && `Some buttons are disabled, because you lack the permission in namespace ${names}. The ClusterRole \`cinderbank-edit\` grants it.`,
    ofFiles && `Files is disabled. ${ofFiles.dataset.refusal}`,
  ].filter(Boolean);
  return texts.length > 0 && el("div.refusals", texts.map((text) => el("p.muted", prose(text))));
}
