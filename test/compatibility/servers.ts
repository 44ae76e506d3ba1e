/** Steps and checks for `holdfast server` machines that a release has created. */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { newestVersion } from '../../src/model/version.ts'
import { until } from '../support/processes.ts'
import { contentOf, type TestMachine } from '../support/server/machines.ts'

export const bucket = 'scratch-s3'

/** Puts a large and a small object over S3, and resolves to their keys. */
export async function putObjects(machine: TestMachine, prefix: string): Promise<string[]> {
  const keys = [`${prefix}-0`, `${prefix}-1`]
  for (const key of keys) {
    const { status, text } = await machine.s3('PUT', `/${bucket}/${key}`, contentOf(key))
    expect(status, text).to.equal(200)
  }
  return keys
}

/** Kills the machine, so that one build also recovers from a crash of the other. */
export async function switchTo(machine: TestMachine, build: string): Promise<void> {
  await machine.kill()
  machine.build = build
  await machine.start()
}

export function versionOn(machine: TestMachine): Promise<number> {
  return machine.withStore(async ({ admin }) => (await admin.status()).clusterVersion)
}

export async function raiseVersion(machine: TestMachine): Promise<void> {
  await until('every node supports the newest version', () => machine.ok('upgrade --yes'))
  await until('the newest version is in force', async () => (await versionOn(machine)) === newestVersion)
}

/** Waits for a backup that began after this call. The first new one may have begun before. */
export async function untilBackedUp(machine: TestMachine): Promise<void> {
  const backups = (): string[] =>
    readdirSync(join(machine.disk, 'meta-backups')).filter((name) => name.endsWith('.hfb'))
  for (let i = 0; i < 2; i++) {
    const before = await until('the disk has a folder of backups', backups)
    await until('a new backup is stored', () => backups().some((name) => !before.includes(name)))
  }
}
