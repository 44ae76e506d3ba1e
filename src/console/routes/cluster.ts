/** The status feed, the history, quotas, and admin actions on storage nodes. Sizes and times are written as on the command line. */

import { parseSize } from '../../cli/settings/cluster.ts'
import { maintenanceMaxMs, showImpact, whyNotDrained } from '../../cli/admin/nodes.ts'
import { parseTime } from '../../cli/context.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { WebFeed } from '../../ports/web.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { safeHeaders } from '../answers.ts'
import type { Caller } from '../caller.ts'
import type { HistoryPage, NodeOutcome, NodePreview } from '../protocol.ts'
import type { Input } from './input.ts'
import type { Context } from './route.ts'

/** Maximum number of open pages. */
const feedsMax = 64

export function feed({ caller, shared: { open } }: Context): WebFeed {
  if (open.feeds >= feedsMax) throw new StoreError('OVERLOADED', `${feedsMax} pages are open already: close one`)
  const watcher = caller.watcher()
  return {
    headers: safeHeaders,
    open: (reader) => {
      open.feeds++
      reader.send('history', JSON.stringify(watcher.history))
      reader.send('state', JSON.stringify(watcher.state))
      const stop = watcher.watch({ send: (state) => reader.send('state', state), end: () => reader.end() })
      return () => {
        open.feeds--
        stop()
      }
    },
  }
}

export async function showHistory(store: Store, _input: Input, limits: CallLimits): Promise<HistoryPage> {
  const { recent, growth } = await store.admin.history(limits)
  const nowMs = Date.now()
  const older = growth.filter(({ ageMs }) => ageMs > (recent[0]?.ageMs ?? 0))
  return {
    points: recent.map(({ ageMs, underReplicated, service }) => ({
      atMs: nowMs - ageMs,
      short: underReplicated,
      repair: null,
      service,
    })),
    growth: [...older, ...recent].map(({ ageMs, storedBytes }) => ({ atMs: nowMs - ageMs, bytes: storedBytes })),
  }
}

/** Empty means no limit, which the cluster stores as 0. So a literal 0 would not mean "allow nothing". */
function limitOf(input: Input, name: string, parse: (text: string) => number): number {
  const text = input.optional(name).trim()
  if (text === '' || text === 'none') return 0
  const value = parse(text)
  if (value > 0) return value
  throw new StoreError('INVALID_ARGUMENT', `the limit ${quote(text)} is not valid: use 1 or more, or leave it empty`)
}

/** Sets both limits of `bucket`, or of the cluster with `cluster`. */
export function setQuota(store: Store, input: Input, limits: CallLimits): Promise<void> {
  const bounds = {
    bytesMax: limitOf(input, 'bytes', (text) => parseSize(text, 'the limit')),
    objectsMax: limitOf(input, 'objects', (text) => (/^\d{1,15}$/.test(text) ? Number(text) : 0)),
  }
  return store.admin.quotas.set(input.flag('cluster') ? null : input.text('bucket'), bounds, limits)
}

export async function previewNode(store: Store, input: Input, limits: CallLimits): Promise<NodePreview> {
  const impact = await store.admin.nodes.impact(input.text('node'), { signal: limits.signal })
  return { impact: showImpact(impact), isNeeded: impact.chunks > 0 || impact.lost > 0 }
}

export async function maintainNode(store: Store, input: Input, limits: CallLimits): Promise<NodeOutcome> {
  const time = input.optional('for')
  const forMs = time === '' ? undefined : parseTime(time, 'the duration', maintenanceMaxMs)
  const options = { ...limits, forMs, force: input.flag('force') }
  const { done, impact } = await store.admin.nodes.maintenance(input.text('node'), options)
  return { done, reason: done ? '' : showImpact(impact) }
}

export async function drainNode(store: Store, input: Input, limits: CallLimits, caller: Caller): Promise<NodeOutcome> {
  const node = input.text('node')
  const { done, impact } = await store.admin.nodes.drain(node, { ...limits, force: input.flag('force') })
  if (done) return { done, reason: '' }
  const nodes = caller.may('holdfast:Monitor') ? (await store.admin.status(limits)).nodes : []
  return { done, reason: whyNotDrained(node, impact, nodes) }
}

export async function activateNode(store: Store, input: Input, limits: CallLimits): Promise<NodeOutcome> {
  const { done } = await store.admin.nodes.activate(input.text('node'), limits)
  return { done, reason: '' }
}
