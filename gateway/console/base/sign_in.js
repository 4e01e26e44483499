// Asks for a token when the gateway wants one.
import { request, session } from './api.js';
import { field, openDialog } from './dialog.js';
import { h } from './dom.js';

let asking = false;

async function submit(fields) {
  const token = fields.token.value.trim().replace(/^Bearer\s+/i, '');
  if (!/^[\x21-\x7e]+$/.test(token)) throw new Error('A token has only ASCII characters and no spaces.');
  try {
    await request('GET', 'v1/cluster', { token });
  } catch (error) {
    throw error.status === 403 ? new Error('This token may not read anything. The console needs at least the read role.') : error;
  }
  session.setToken(token);
  location.reload(); // drops what an earlier token has read
}

export function askForToken() {
  if (asking) return;
  asking = true;
  const ended = session.token !== null;
  session.setToken(null);
  openDialog({
    title: 'Sign in', action: 'Sign in', required: true, submit,
    body: [
      h('p', {}, ended ? 'Your token has expired or was revoked.' : 'This gateway requires a token.'),
      field('Token', h('input', { name: 'token', type: 'password', required: true, autocomplete: 'current-password' }),
        'It is kept until you close this tab or sign out.'),
    ],
  });
}
