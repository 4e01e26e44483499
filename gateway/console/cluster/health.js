// Keeps the cluster's status current, for the header of every page and for the Cluster page.
import { access } from '../base/access.js';
import { get, orError, session } from '../base/api.js';
import { sentence } from '../base/format.js';
import { loop } from '../base/loop.js';
import { activities, stallFindings } from './activities.js';
import { findings, lambdaFindings } from './findings.js';
import { inputFindings } from './inputs.js';

const POLL_MS = 1500;
const MIRRORS_MS = 2000;
const INPUTS_MS = 2000;
const LAMBDAS_MS = 5000;

class Health extends EventTarget {
  cluster = null; // the latest status that arrived
  mirroring = { mirrors: [] };
  lambdas = [];
  inputs = null; // the silent ones and the totals, once they have arrived
  activities = [];
  findings = [];
  failure = null;

  start() {
    const update = (changes) => {
      Object.assign(this, changes);
      if (this.cluster) {
        this.activities = activities(this.cluster, this.mirroring.mirrors);
        this.findings = [...findings(this.cluster), ...stallFindings(this.activities), ...lambdaFindings(this.lambdas), ...inputFindings(this.inputs ?? {})];
      }
      this.dispatchEvent(new Event('change'));
    };
    loop(new AbortController().signal, async (signal) => {
      const cluster = await get('v1/cluster', {}, signal);
      update({ cluster, failure: null });
      return POLL_MS;
    }, (failure) => update({ failure }));
    // A request that the token may not make would fill the audit log with denials. Returns a function that reads anew.
    const follow = (target, allowed, pause, done, failed) => {
      const { restart } = loop(new AbortController().signal, async (signal) => {
        const started = performance.now();
        const response = allowed() ? await get(target, {}, signal).catch(orError) : {};
        if (response.error?.status >= 500) throw response.error;
        update(done(response));
        return response.error || !allowed() ? Infinity : Math.max(pause, 4 * (performance.now() - started));
      }, (failure) => update(failed(failure)));
      access.addEventListener('change', restart);
      return restart;
    };
    follow('v1/mirrors', () => access.may('read', ''), MIRRORS_MS, ({ mirrors = [] }) => ({ mirroring: { mirrors } }), (failure) => ({ mirroring: { ...this.mirroring, failure } }));
    follow('v1/lambdas', () => access.anywhere('admin'), LAMBDAS_MS, ({ lambdas = [] }) => ({ lambdas }), () => ({ lambdas: [] }));
    this.refreshInputs = follow('v1/inputs?state=silent', () => access.anywhere('read'), INPUTS_MS,
      (inputs) => ({ inputs: access.known ? inputs : null }), (failure) => ({ inputs: { ...this.inputs, failure } }));
  }

  // `headline` is set if requests fail.
  summary() {
    if (!session.online) return { tone: 'bad', label: 'Offline', headline: 'The gateway does not respond. The console keeps trying, and shows what it last read.' };
    if (this.failure?.status === 401 || (!this.failure && !this.cluster)) return { tone: 'plain', label: 'Connecting' };
    if (this.failure?.status >= 500) return { tone: 'bad', label: 'Outage', headline: sentence(this.failure.message) };
    if (this.failure) return { tone: 'plain', label: 'Unknown' };
    const [worst] = this.findings;
    if (!worst && this.inputs === null) return { tone: 'plain', label: 'Connecting' };
    if (!worst && this.inputs.failure) return { tone: 'plain', label: 'Unknown' };
    if (!worst) return { tone: 'good', label: 'Healthy' };
    return worst.tone === 'bad' ? { tone: 'bad', label: 'Outage', headline: worst.text } : { tone: 'warn', label: worst.label ?? 'Degraded' };
  }
}

export const health = new Health();
