// A modal form.
import { element, h, render } from './dom.js';
import { problem, toast } from './parts.js';

export const field = (label, control, hint) => h('label.field', { key: label }, h('span', {}, label), control, hint && h('small', {}, hint));

// `submit(fields, progress)` does the work and may return a message. If it throws, the form stays open with the error
// and the user's input. A `required` dialog cannot be dismissed.
export function openDialog({ title, body, action, submit, danger = false, required = false }) {
  const form = element('form', { onsubmit });
  const dialog = element('dialog', { 'aria-label': title }, form);
  let busy = false;
  let finished = false;

  function draw(status) {
    render(form, h('h2', {}, title), body, h('div.status', { role: 'alert' }, status), h('footer', {},
      !required && h('button', { type: 'button', disabled: busy, onclick: () => dialog.close() }, 'Cancel'),
      h('button.primary', { type: 'submit', class: danger && 'danger', 'aria-disabled': busy && 'true' }, action)));
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (busy) return;
    busy = true;
    draw('Working…');
    try {
      const message = await submit(form.elements, draw);
      finished = true;
      dialog.close();
      if (message) toast(message);
    } catch (error) {
      busy = false;
      draw(problem(error));
    }
  }

  dialog.onclose = () => ((required || busy) && !finished ? dialog.showModal() : dialog.remove());
  draw();
  document.body.append(dialog);
  dialog.showModal();
  return form;
}

export const confirm = (title, text, action, submit) => openDialog({ title, body: h('p', {}, text), action, submit, danger: true });
