/** The measurements of the `objects` benchmark on a cluster that has just started. */

import { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Store } from '../../src/main/index.ts'
import { cpuOf, nowMs, pause, say } from '../lib/figures.ts'
import { type BenchCluster, clusterPids, peakMebibytes } from '../lib/processes.ts'
import { idleOf } from '../lib/usage.ts'
import { loopOver } from '../s3/cells.ts'
import { bucketPath, Client, elements, newObject } from '../s3/client.ts'
import { gatewayOfUp } from '../s3/holdfast.ts'
import { queryOf } from '../s3/signer.ts'

export type Figures = Record<string, number>

interface Subject {
  readonly cluster: BenchCluster
  readonly store: Store
  /** The length of a measurement. */
  readonly seconds: number
  /** The longest wait for the cluster's background work. */
  readonly limitSeconds: number
}

const bytes = 1024
const inFlight = 128
const fillStep = 50_000
/** A leader that uses less of a core has finished the scans of a new term. */
const settledPercent = 10
/** Longer than the pauses in which those scans wait for the reports of disks. */
const settledSeconds = 10
/** Each poll makes the leader read a thousand chunk records. */
const pollMs = 1000

const secondsSince = (startMs: number): number => (nowMs() - startMs) / 1000

export async function fill(cluster: BenchCluster, objects: number): Promise<void> {
  const client = new Client(gatewayOfUp(cluster))
  await client.makeBucket()
  for (let stored = 0; stored < objects; stored += fillStep) {
    const [startMs, count] = [nowMs(), Math.min(fillStep, objects - stored)]
    await client.fill(`fill${stored / fillStep}`, count, bytes, inFlight)
    say(`${stored + count} objects stored, ${Math.round(count / secondsSince(startMs))} a second`)
  }
}

async function pidsByRole({ cluster, store }: Subject) {
  const leader = (await store.admin.meta.ls()).find(({ role }) => role === 'leader')?.id
  const { meta, storage } = cluster.file
  return {
    leader: meta.flatMap(({ id, pid }) => (id === leader ? pid : [])),
    followers: meta.flatMap(({ id, pid }) => (id === leader ? [] : pid)),
    storage: storage.map(({ pid }) => pid),
    gateway: Object.values(gatewayOfUp(cluster).pids),
  }
}

/** Returns a function that gives each role's CPU time since now, divided by a number of operations. */
function startCpuCount(byRole: Record<string, number[]>): (operations: number) => Figures {
  const roles = Object.entries(byRole).map(([role, pids]) => ({ role, pids, before: cpuOf(pids) }))
  return (operations) =>
    Object.fromEntries(
      roles.map(({ role, pids, before }) => [`${role} CPU µs each`, ((cpuOf(pids) - before) * 1e6) / operations]),
    )
}

async function idle(subject: Subject): Promise<Figures> {
  const roles = await pidsByRole(subject)
  const figures: Figures = {}
  for (const startMs = nowMs(); secondsSince(startMs) < subject.limitSeconds;) {
    const waited = secondsSince(startMs)
    if ((await idleOf(roles.leader, settledSeconds)).cpuPercent >= settledPercent) continue
    figures['seconds until the leader settles'] = waited
    break
  }
  figures['leader CPU seconds since its start'] = cpuOf(roles.leader)
  await Promise.all(
    Object.entries(roles).map(async ([role, pids]) => {
      figures[`${role} % of a core`] = (await idleOf(pids, subject.seconds)).cpuPercent
    }),
  )
  return figures
}

async function list({ cluster, seconds }: Subject): Promise<Figures> {
  const client = new Client(gatewayOfUp(cluster))
  const page = (query: Record<string, string>): Promise<string> =>
    client.call('GET', `${bucketPath}?${queryOf({ 'list-type': '2', ...query })}`)
  const startMs = nowMs()
  let keys = 0
  for (let token: string | undefined; secondsSince(startMs) < seconds;) {
    const xml = await page(token === undefined ? {} : { 'continuation-token': token })
    keys += elements(xml, 'Key').length
    token = elements(xml, 'NextContinuationToken')[0]
  }
  const [perSecond, topMs] = [keys / secondsSince(startMs), nowMs()]
  await page({ delimiter: '/' })
  return { 'keys a second': perSecond, 'ms for the top-level prefixes': nowMs() - topMs }
}

async function fsck(subject: Subject): Promise<Figures> {
  const [cpuEach, startMs] = [startCpuCount(await pidsByRole(subject)), nowMs()]
  const { verdict, objects } = await subject.store.admin.fsck()
  if (verdict !== 'whole') throw new Error(`fsck found the cluster ${verdict}`)
  return { seconds: secondsSince(startMs), ...cpuEach(objects) }
}

async function backup({ store }: Subject): Promise<Figures> {
  const startMs = nowMs()
  const { fileBytes } = await store.admin.backup((pieces) =>
    pipeline(pieces, new Writable({ write: (_piece, _encoding, done) => done() })),
  )
  return { seconds: secondsSince(startMs), MB: fileBytes / 1e6 }
}

async function put(subject: Subject): Promise<Figures> {
  const client = new Client(gatewayOfUp(subject.cluster))
  const loop = (prefix: string) =>
    loopOver(client, { inFlight, seconds: subject.seconds, warmSeconds: 0, bytes }, (connection, number) => {
      const { path, payload } = newObject(prefix, number, bytes)
      return connection.put(path, payload)
    })
  await loop('warm')
  const cpuEach = startCpuCount(await pidsByRole(subject))
  const { perSecond, p99Ms, operations } = await loop('put')
  return { 'a second': perSecond, 'p99 ms': p99Ms, ...cpuEach(operations) }
}

async function repair(subject: Subject): Promise<Figures> {
  const { cluster, store, limitSeconds } = subject
  const [victim] = cluster.file.storage
  const status = await store.admin.status()
  const chunks = status.nodes.find(({ id }) => id === victim?.id)?.disks[0]?.chunks
  if (victim === undefined || chunks === undefined) throw new Error('the first storage node is not in the status')
  let [copied, counted] = [0, status.repair.repaired]
  let statusMs = 0
  const repairedBy = async (count: number): Promise<number> => {
    for (const startMs = nowMs(); ; await pause(pollMs)) {
      const askedMs = nowMs()
      const now = (await store.admin.repair.status()).repaired
      statusMs = Math.max(statusMs, nowMs() - askedMs)
      // A new leader counts from 0.
      copied += now < counted ? now : now - counted
      counted = now
      if (copied >= count || secondsSince(startMs) >= limitSeconds) return copied
    }
  }
  const roles = await pidsByRole(subject)
  process.kill(victim.pid, 'SIGKILL')
  const killedMs = nowMs()
  const first = await repairedBy(1)
  const [startMs, cpuEach] = [nowMs(), startCpuCount(roles)]
  const repaired = await repairedBy(chunks)
  return {
    'chunks of the dead node': chunks,
    'seconds until the first copy': (startMs - killedMs) / 1000,
    'chunks copied': repaired,
    'chunks a second': (repaired - first) / secondsSince(startMs),
    ...cpuEach(repaired - first),
    'ms of the slowest status': statusMs,
    'peak MiB of the largest node': Math.max(...clusterPids(cluster.file).map(peakMebibytes)),
  }
}

/** In the order in which they run. Those that change the cluster come last. */
export const parts: Record<string, (subject: Subject) => Promise<Figures>> = { idle, list, fsck, backup, put, repair }
