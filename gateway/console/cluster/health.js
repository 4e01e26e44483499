// Keeps the cluster's status current, for the header of every page and for the Cluster page.
import { get, session } from '../base/api.js';
import { sentence } from '../base/format.js';
import { loop } from '../base/loop.js';
import { findings } from './findings.js';

const POLL_MS = 1500;

class Health extends EventTarget {
  cluster = null; // the latest status that arrived
  findings = [];
  failure = null;

  start() {
    const update = (changes) => {
      Object.assign(this, changes);
      this.dispatchEvent(new Event('change'));
    };
    loop(new AbortController().signal, async (signal) => {
      const cluster = await get('v1/cluster', {}, signal);
      update({ cluster, findings: findings(cluster), failure: null });
      return POLL_MS;
    }, (failure) => update({ failure }));
  }

  // `headline` is set if requests fail.
  summary() {
    if (!session.online) return { tone: 'bad', label: 'Offline', headline: 'The gateway does not respond. The console keeps trying, and shows what it last read.' };
    if (this.failure?.status === 401 || (!this.failure && !this.cluster)) return { tone: 'plain', label: 'Connecting' };
    if (this.failure?.status >= 500) return { tone: 'bad', label: 'Outage', headline: sentence(this.failure.message) };
    if (this.failure) return { tone: 'plain', label: 'Unknown' };
    const [worst] = this.findings;
    if (!worst) return { tone: 'good', label: 'Healthy' };
    return worst.tone === 'bad' ? { tone: 'bad', label: 'Outage', headline: worst.text } : { tone: 'warn', label: 'Degraded' };
  }
}

export const health = new Health();
