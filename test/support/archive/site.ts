/** A bucket of a real S3 store that holds an archive, and the commands that write to it and restore from it. */

import { CreateBucketCommand, GetObjectCommand, paginateListObjectsV2 } from '@aws-sdk/client-s3'
import type { Peer } from '../peers/peers.ts'
import { type Ended, type Running, spawnCli } from '../processes.ts'
import type { TestMachine } from '../server/machines.ts'
import { succeeds } from '../server/restore.ts'

export const archiveBucket = 'vault'

export class ArchiveSite {
  readonly peer: Peer
  readonly url: string
  readonly keyFile: string

  constructor(peer: Peer, keyFile: string) {
    this.peer = peer
    this.url = `${peer.origin}/${archiveBucket}`
    this.keyFile = keyFile
  }

  /** Runs `holdfast archive` with the store's key. */
  cli(machine: TestMachine, line: string): Promise<Ended> {
    return spawnCli(['archive', ...line.split(' '), '--dir', machine.dir], { env: this.peer.environment }).ended
  }

  /** Creates the bucket, exports the master key and adds the archive. */
  async add(machine: TestMachine, flags = ''): Promise<void> {
    const lock = flags.includes('--lock') && { ObjectLockEnabledForBucket: true }
    await this.peer.client.send(new CreateBucketCommand({ Bucket: archiveBucket, ...lock }))
    await machine.ok(`master-key export ${this.keyFile}`)
    await succeeds(this.cli(machine, `add --to ${this.url} ${flags}`.trim()))
  }

  get restoreFlags(): string[] {
    return ['--restore', '--from', this.url, '--master-key-file', this.keyFile]
  }

  /** `flags` override the site's own. */
  restore(machine: TestMachine, ...flags: string[]): Running {
    return machine.adopt(machine.spawn([...this.restoreFlags, ...flags], this.peer.environment))
  }

  /** The current content of each file, by its name. */
  async files(): Promise<Map<string, Buffer>> {
    const { client } = this.peer
    const files = new Map<string, Buffer>()
    for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket: archiveBucket })) {
      for (const { Key } of Contents) {
        const { Body } = await client.send(new GetObjectCommand({ Bucket: archiveBucket, Key }))
        files.set(Key!, Buffer.from(await Body!.transformToByteArray()))
      }
    }
    return files
  }
}
