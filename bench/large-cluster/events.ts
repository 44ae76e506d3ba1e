/** The routine events that are measured. Each leaves the cluster healthy. */

import { stateNameOf } from '../generator/generate.ts'
import { nowMs, pause } from '../lib/figures.ts'
import { deleteObjects, getObjects, putObjects } from './load.ts'
import type { Machine, Servers } from './servers.ts'

export type Figures = Record<string, number>
type Event = (servers: Servers, objects: number) => Promise<Figures>

const calls = 200
const missedPuts = 2500
export const backupSeconds = 10

async function leaderOf(servers: Servers): Promise<Machine> {
  const leader = (await servers.until()).meta.find(({ role }) => role === 'leader')
  return servers.machines.find(({ name }) => name === leader?.machine) as Machine
}

/** Kills a process, and waits until its server has started another. */
async function crash(machine: Machine, role: 'meta' | 'storage'): Promise<void> {
  const pids = (): number[] => machine.file[role].map(({ pid }) => pid).filter((pid) => pid > 0)
  const before = pids()
  process.kill(before[0] as number, 'SIGKILL')
  while (pids().every((pid) => before.includes(pid))) await pause(20)
}

async function timed(work: () => Promise<unknown>): Promise<Figures> {
  const startMs = nowMs()
  await work()
  return { 'healthy after, s': (nowMs() - startMs) / 1000 }
}

async function rateOf(count: number, send: (count: number) => Promise<void>): Promise<Figures> {
  const startMs = nowMs()
  await send(count)
  return { 'requests/s': (count * 1000) / (nowMs() - startMs) }
}

async function repeated(count: number, call: () => Promise<unknown>): Promise<Figures> {
  for (let done = 0; done < count; done++) await call()
  return {}
}

async function reboot(servers: Servers, objects: number): Promise<Figures> {
  const leader = await leaderOf(servers)
  const machine = servers.machines.findLast((one) => one !== leader) as Machine
  const [state, before] = [stateNameOf(machine), await servers.until()]
  await machine.stop()
  await putObjects(servers.client([leader]), objects, missedPuts)
  await deleteObjects(servers, objects, missedPuts / 5)
  const time = await timed(() => machine.start().then(() => servers.until()))
  const copied = (await servers.until()).repair.repaired - before.repair.repaired
  return { ...time, 'chunks copied': copied, snapshots: stateNameOf(machine) === state ? 0 : 1 }
}

export const events = {
  /** Shows background work that is too light to delay the end of another event. */
  idle: () => pause(5000).then(() => ({})),
  put: (servers, objects) => rateOf(4000, (count) => putObjects(servers.client(), objects, count)),
  get: (servers, objects) => rateOf(8000, (count) => getObjects(servers.client(), objects, count)),
  status: ({ store }) => repeated(calls, () => store.admin.status()),
  'node-show': ({ store, machines }) =>
    repeated(calls, () => store.admin.nodes.impact(machines[2].file.storage[0]?.id ?? '')),
  maintain: async (servers) => {
    const { machines } = servers.store.admin
    return await repeated(calls / 20, async () => {
      await machines.maintain('m3')
      await machines.activate('m3')
      await servers.until()
    })
  },
  'whole-restart': async (servers) => {
    await servers.stop()
    return await timed(() => servers.start())
  },
  reboot,
  election: async (servers) => {
    const leader = await leaderOf(servers)
    return await timed(() => crash(leader, 'meta').then(() => servers.until()))
  },
  'node-restart': (servers) => timed(() => crash(servers.machines[2], 'storage').then(() => servers.until())),
  /** The servers must run with `backupSeconds` as their interval. */
  backup: async (servers, objects) => {
    await Promise.all([putObjects(servers.client(), objects, 100), pause(backupSeconds * 1000)])
    return {}
  },
} satisfies Record<string, Event>

export type EventName = keyof typeof events
