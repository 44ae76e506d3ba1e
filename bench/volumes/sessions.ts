/** How long the user of a session waits: at a crash of its gateway, at a migration, and after the loss of a machine. */

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { gatewaySessions } from '../../src/main/nbd/sessions/control.ts'
import type { BeginSessionOptions } from '../../src/model/gateways/volume-sessions.ts'
import { nowMs, pause } from '../lib/figures.ts'
import { type Gateway, jobs, runJob, startRelay } from './fio.ts'

/** Just below the 64 MiB at which a session flushes by itself. */
const unflushed = '60M'
/** `RestartSec` of holdfast-volumes.service. */
const restartMs = 200

export const waits = {
  crash: { name: 'pause at a crash of the gateway', mustSeconds: 10, goalSeconds: 3 },
  migration: { name: 'pause at a migration', mustSeconds: 10, goalSeconds: 3 },
  loss: { name: "attach after a machine's loss", mustSeconds: 25, goalSeconds: 18 },
} as const

export type WaitSeconds = Record<keyof typeof waits, number>

/** It sends no flush, also not when it ends. */
async function write(uri: string, length: string): Promise<void> {
  await promisify(execFile)('qemu-io', ['-f', 'raw', '-t', 'unsafe', '-c', `write 0 ${length}`, uri])
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = nowMs()
  await work()
  return (nowMs() - startMs) / 1000
}

/** `start` runs a gateway that keeps its sessions in the given directory. */
export async function measureWaits(
  directory: string,
  volume: string,
  start: (sessions: string) => Promise<Gateway>,
): Promise<WaitSeconds> {
  const [here, there] = [join(directory, 'here'), join(directory, 'there')]
  const begin = async (sessions: string, options?: BeginSessionOptions): Promise<string> =>
    (await gatewaySessions(sessions).begin(volume, options)).exportName
  let source = await start(here)
  const exportName = await begin(here)

  const relay = await startRelay(source, exportName, join(directory, 'relay.sock'))
  const job = runJob(relay.target, jobs.write, 5)
  await pause(2000)
  await source.kill()
  await pause(restartMs)
  source = await start(here)
  const crash = (await job).longestSeconds
  await relay.stop()

  const target = await start(there)
  const incoming = await begin(there, { incoming: true })
  await write(source.uri(exportName), unflushed)
  const migration = await secondsOf(() => write(target.uri(incoming), '4k'))
  await gatewaySessions(here).end(volume)

  await target.kill()
  const loss = await secondsOf(async () => write(source.uri(await begin(here)), '4k'))
  await source.kill()
  return { crash, migration, loss }
}
