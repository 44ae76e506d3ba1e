/** One machine of `holdfast server` that a release has created, and the objects that it must serve under any build. */

import { execFileSync } from 'node:child_process'
import { dirname } from 'node:path'
import { expect } from 'chai'
import type { Release } from '../support/released.ts'
import { contentOf, expectStored, type TestMachine } from '../support/server/machines.ts'
import { loseMeta, succeeds } from '../support/server/restore.ts'
import { bucket, putObjects, untilBackedUp, versionOn } from './servers.ts'
import { withStore } from './upgrade.ts'

const copy = (from: string, to: string): void => void execFileSync('cp', ['-a', '--sparse=always', from, to])

export class ReleasedServer {
  readonly release: Release
  readonly machine: TestMachine
  keys: string[] = []
  #savedKeys: readonly string[] = []

  private constructor(release: Release, machine: TestMachine) {
    this.release = release
    this.machine = machine
  }

  /** Resolves when the release runs, and has a backup with objects. */
  static async create(release: Release, machine: TestMachine): Promise<ReleasedServer> {
    const server = new ReleasedServer(release, machine)
    machine.build = release.cli
    await machine.start(['--init', '--single', '--backup-interval', '1s'], { HOLDFAST_BUCKETS: bucket })
    await server.put('released')
    await untilBackedUp(machine)
    return server
  }

  get #root(): string {
    return dirname(this.machine.dir)
  }

  async put(step: string): Promise<void> {
    this.keys.push(...(await putObjects(this.machine, step)))
  }

  /** Writes further objects, and reads all over S3 and with the release's SDK. */
  async expectServing(step: string, version: number): Promise<void> {
    const { machine, keys } = this
    await this.put(step)
    await expectStored(machine, bucket, keys)
    await withStore(this.release.connect({ dir: machine.dir }), async (store) => {
      for (const key of keys) expect(contentOf(key).equals(await (await store.get(bucket, key)).bytes())).to.equal(true)
    })
    expect(await versionOn(machine)).to.equal(version)
  }

  /** Kills the server, and copies its directories for `returnToSaved`. */
  async killAndSave(): Promise<void> {
    await this.machine.kill()
    copy(this.#root, `${this.#root}.saved`)
    this.#savedKeys = [...this.keys]
  }

  async returnToSaved(): Promise<void> {
    await this.machine.stop()
    this.machine.erase()
    copy(`${this.#root}.saved`, this.#root)
    this.keys = [...this.#savedKeys]
  }

  /** Deletes the metadata of the stopped server. `build` restores it from the disk, and starts. Resolves to the restore's output. */
  async restoreWith(build: string): Promise<string> {
    loseMeta(this.machine)
    this.machine.build = build
    const { stdout } = await succeeds(this.machine.spawn(['--restore']).ended)
    await this.machine.start()
    return stdout
  }
}
