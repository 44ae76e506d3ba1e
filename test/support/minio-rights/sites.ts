/** A real MinIO with `mc`, beside a secure Holdfast cluster. */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { readMinioArchive } from '../../../src/config/minio/archive.ts'
import type { MinioArchive } from '../../../src/model/access/minio-archive.ts'
import { type Minio, startMinio } from '../peers/peers.ts'
import { SecureSite, type SiteUser } from '../permissions/site.ts'
import { runCommand, spawnCli } from '../processes.ts'
import { Probe } from './probe.ts'

export class BothStores {
  readonly site = new SecureSite()
  readonly dir: string = join(this.site.dir, 'minio')
  minio!: Minio
  /** The administrator `owner`. */
  owner!: SiteUser
  old!: Probe
  moved!: Probe

  async start(): Promise<void> {
    mkdirSync(this.dir)
    this.minio = await startMinio(this.dir)
    this.site.cleanups.push(() => this.minio.stop())
    await this.site.start()
    this.owner = await this.site.user('owner', 'admin')
    this.old = new Probe(this.minio.origin, this.minio.credentials)
    this.moved = new Probe(this.owner.endpoint, this.owner.key, this.site.ca)
  }

  /** Runs in `dir`. The alias of MinIO is `old`, and that of Holdfast `new`. */
  async mc(...args: string[]): Promise<string> {
    const aliases = [
      ['old', this.minio.origin, this.minio.credentials],
      ['new', this.owner.endpoint, this.owner.key],
    ] as const
    const hosts = aliases.map(
      ([name, origin, key]) =>
        `MC_HOST_${name}=${origin.replace('//', `//${key.accessKeyId}:${key.secretAccessKey}@`)}`,
    )
    const variables = [
      `PATH=${process.env['PATH']}`,
      `HOME=${this.dir}`,
      `SSL_CERT_FILE=${this.site.file.security?.ca}`,
      'MC_UPDATE=off',
      'MINIO_UPDATE=off',
      'AWS_EC2_METADATA_DISABLED=true',
    ]
    const { code, output } = await runCommand(
      'env',
      ['-i', '-C', this.dir, ...variables, ...hosts, 'mc', ...args],
      60_000,
    )
    expect(code, output).to.equal(0)
    return output
  }

  async exported(): Promise<MinioArchive> {
    await this.mc('admin', 'cluster', 'iam', 'export', 'old')
    return readMinioArchive(join(this.dir, 'old-iam-info.zip'))
  }

  async holdfast(
    line: string,
    env: Readonly<Record<string, string>> = {},
    codeFor = (_stdout: string): number => 0,
  ): Promise<string> {
    const { code, stdout, stderr } = await spawnCli([...line.split(' '), '--dir', this.site.dir], { env }).ended
    expect(code, `${line}: ${stderr}`).to.equal(codeFor(stdout))
    return stdout
  }
}

export function withBothStores(test: (stores: BothStores) => Promise<void>): () => Promise<void> {
  return async () => {
    const stores = new BothStores()
    try {
      await stores.start()
      await test(stores)
    } finally {
      await stores.site.stop()
    }
  }
}
