// Lists the latest versions under a prefix with a bounded number of requests.
import { access } from '../base/access.js';
import { mapLimited } from '../base/loop.js';
import { list } from './reads.js';

const PAGE = 500;
const FOLDERS_MAX = 64;

// {versions, partial, now}, from the parts of `root` that the token may read. A folder with many keys is searched by
// its subfolders, breadth first, so that it does not hide the others.
export async function walk(root, deleted, signal) {
  const versions = new Map();
  let now;
  const read = async (query) => {
    const page = await list({ ...query, limit: PAGE, deleted }, {}, signal);
    for (const each of page.objects) versions.set(each.key, each);
    now = BigInt(page.at_ns);
    return page;
  };
  const readable = access.within('read', root);
  let partial = false;
  for (let folders = readable.length > 0 ? readable : [root], left = FOLDERS_MAX; folders.length > 0;) {
    const visited = folders.slice(0, left);
    const pages = await mapLimited(visited, async (prefix) => ((await read({ prefix })).cursor ? read({ prefix, delimiter: '/' }) : { prefixes: [] }), 4);
    partial ||= folders.length > left || pages.some(({ cursor }) => cursor);
    left -= visited.length;
    folders = pages.map(({ prefixes }) => prefixes).sort((a, b) => a.length - b.length).flat();
  }
  return { versions: [...versions.values()], partial, now };
}
