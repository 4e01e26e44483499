// A modal form.
import { element, h, render } from './dom.js';
import { problem, toast } from './parts.js';

export const field = (label, control, hint) => h('label.field', { key: label }, h('span', {}, label), control, hint && h('small', {}, hint));

// `submit(fields, progress, signal)` does the work and may return a message. If it throws, the form stays open with the
// error and the user's input. A `required` dialog cannot be dismissed, and only a `cancelable` one while it works.
export function openDialog({ title, body, action, submit, danger = false, required = false, cancelable = false }) {
  const form = element('form', { onsubmit });
  const dialog = element('dialog', { 'aria-label': title }, form);
  const closed = new AbortController();
  let busy = false;
  let finished = false;

  function draw(status) {
    render(form, h('h2', {}, title), body, h('div.status', { role: 'alert' }, status), h('footer', {},
      !required && h('button', { type: 'button', disabled: busy && !cancelable, onclick: () => dialog.close() }, 'Cancel'),
      h('button.primary', { type: 'submit', class: danger && 'danger', 'aria-disabled': busy && 'true' }, action)));
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (busy) return;
    busy = true;
    draw('Working…');
    try {
      const message = await submit(form.elements, draw, closed.signal);
      finished = true;
      dialog.close();
      if (message) toast(message);
    } catch (error) {
      busy = false;
      draw(problem(error));
    }
  }

  dialog.onclose = () => {
    if ((required || (busy && !cancelable)) && !finished) return dialog.showModal();
    closed.abort();
    dialog.remove();
  };
  draw();
  document.body.append(dialog);
  dialog.showModal();
  return form;
}

export const confirm = (title, text, action, submit) => openDialog({ title, body: h('p', {}, text), action, submit, danger: true });
