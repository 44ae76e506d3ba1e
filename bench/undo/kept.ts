/** An election, `status` and the lists of undo with many kept objects. The control has the same objects live. */

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Store } from '../../src/main/index.ts'
import { StoreError } from '../../src/model/errors.ts'
import { generate, hasBackup } from '../generator/generate.ts'
import { bucket } from '../generator/plan.ts'
import { type EventName, events, type Figures } from '../large-cluster/events.ts'
import { Meter } from '../large-cluster/meter.ts'
import { Servers } from '../large-cluster/servers.ts'
import { nowMs, say } from '../lib/figures.ts'
import { checkKept, type Results, type Side, sides, takeTurns } from './turns.ts'

const deletedAtOnce = 1000
const flags = ['--backup-interval', '1h']

/** It works from a listing, so that an interrupted preparation continues. */
async function deleteAll(store: Store): Promise<number> {
  const targets: { key: string }[] = []
  let count = 0
  const flush = async (): Promise<void> => {
    for (const outcome of await store.remove(bucket, targets.splice(0))) if (outcome instanceof Error) throw outcome
  }
  for await (const { key } of store.list(bucket)) {
    if (targets.push({ key }) === deletedAtOnce) await flush()
    if (++count % 100_000 === 0) say(`deleted ${count} objects`)
  }
  if (targets.length > 0) await flush()
  return count
}

async function start(root: string, side: Side, objects: number): Promise<{ servers: Servers; meter: Meter }> {
  const directory = join(root, `${side}-${objects}`)
  const [servers, generated] = [new Servers(directory), join(directory, 'generated')]
  if (!existsSync(generated)) {
    if (servers.exists) throw new StoreError('USAGE', `the generation of ${directory} was interrupted: remove it`)
    say(`generating ${objects} objects for the side "${side}"`)
    await servers.create(`127.0.${62 + sides.indexOf(side)}`)
    if (side === 'control') await servers.store.admin.undo.set({ periodMs: 0 })
    await servers.stop()
    await generate(servers.machines, objects)
    writeFileSync(generated, '')
  }
  await servers.start(flags)
  await servers.until(() => servers.machines.every(hasBackup))
  if (side === 'undo' && (await deleteAll(servers.store)) > 0) {
    // Otherwise only this side would have warm processes.
    await servers.stop()
    await servers.start(flags)
  }
  return { servers, meter: new Meter(servers) }
}

async function secondsOf(work: () => Promise<number>, expected?: number): Promise<Figures> {
  const startMs = nowMs()
  const count = await work()
  if (count === 0 || count !== (expected ?? count)) throw new Error(`the list has ${count} entries`)
  return { s: (nowMs() - startMs) / 1000 }
}

/** Counts the live objects of the control, or the deleted ones. With a delimiter, it reads only the first page. */
async function countListed(store: Store, side: Side, delimiter?: string): Promise<number> {
  const [scope] = side === 'undo' ? await store.undo.scopes(bucket) : []
  let [count, after]: [number, string | undefined] = [0, undefined]
  do {
    const options: { after: string | undefined; delimiter: string | undefined } = { after, delimiter }
    const page = await (scope ? store.undo.list(scope, options) : store.listPage(bucket, options))
    count += page.entries.length + ('prefixes' in page ? page.prefixes.length : 0)
    after = typeof page.next === 'object' ? page.next.after : page.next
  } while (after !== undefined && delimiter === undefined)
  return count
}

async function countInBursts(store: Store): Promise<number> {
  const [scope] = await store.undo.scopes(bucket)
  return scope ? (await store.undo.bursts(scope)).bursts.reduce((sum, { deletes }) => sum + deletes, 0) : 0
}

export async function measureKept(root: string, objects: number, rounds: number): Promise<Results> {
  const clusters = { undo: await start(root, 'undo', objects), control: await start(root, 'control', objects) }
  const cpuOf =
    (event: EventName) =>
    async (side: Side): Promise<Figures> => {
      const { servers, meter } = clusters[side]
      const before = meter.cpuSeconds()
      return { ...(await events[event](servers, objects)), 'CPU s': (await meter.untilIdle()) - before }
    }
  await Promise.all(sides.map((side) => clusters[side].meter.untilIdle()))
  const storeOf = (side: Side): Store => clusters[side].servers.store
  const all = (side: Side): Promise<Figures> => secondsOf(() => countListed(storeOf(side), side), objects)
  const results = await takeTurns(rounds, { status: cpuOf('status'), election: cpuOf('election') })
  const lists = await takeTurns(rounds, {
    'first page': (side) => secondsOf(() => countListed(storeOf(side), side, '/')),
    'whole list': all,
    bursts: (side) => (side === 'undo' ? secondsOf(() => countInBursts(storeOf(side)), objects) : all(side)),
  })
  await checkKept(clusters.undo.servers.store, objects)
  for (const { servers, meter } of Object.values(clusters)) {
    meter.close()
    await servers.stop()
  }
  return { ...results, ...lists }
}
