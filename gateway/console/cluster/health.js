// Keeps the cluster's status current, for the header of every page and for the Cluster page.
import { access } from '../base/access.js';
import { get, orError, session } from '../base/api.js';
import { sentence } from '../base/format.js';
import { loop } from '../base/loop.js';
import { activities, stallFindings } from './activities.js';
import { findings, lambdaFindings } from './findings.js';

const POLL_MS = 1500;
const MIRRORS_MS = 2000;
const LAMBDAS_MS = 5000;

class Health extends EventTarget {
  cluster = null; // the latest status that arrived
  mirroring = { mirrors: [] };
  lambdas = [];
  activities = [];
  findings = [];
  failure = null;

  start() {
    const update = (changes) => {
      Object.assign(this, changes);
      if (this.cluster) {
        this.activities = activities(this.cluster, this.mirroring.mirrors);
        this.findings = [...findings(this.cluster), ...stallFindings(this.activities), ...lambdaFindings(this.lambdas)];
      }
      this.dispatchEvent(new Event('change'));
    };
    loop(new AbortController().signal, async (signal) => {
      const cluster = await get('v1/cluster', {}, signal);
      update({ cluster, failure: null });
      return POLL_MS;
    }, (failure) => update({ failure }));
    // A request that the token may not make would fill the audit log with denials.
    const follow = (name, allowed, pause, done, failed) => {
      const { wake } = loop(new AbortController().signal, async (signal) => {
        const { [name]: items = [], error } = allowed() ? await get(`v1/${name}`, {}, signal).catch(orError) : {};
        if (error?.status >= 500) throw error;
        update(done(items));
        return error || !allowed() ? Infinity : pause;
      }, (failure) => update(failed(failure)));
      access.addEventListener('change', wake);
    };
    follow('mirrors', () => access.may('read', ''), MIRRORS_MS, (mirrors) => ({ mirroring: { mirrors } }), (failure) => ({ mirroring: { ...this.mirroring, failure } }));
    follow('lambdas', () => access.anywhere('admin'), LAMBDAS_MS, (lambdas) => ({ lambdas }), () => ({ lambdas: [] }));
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
