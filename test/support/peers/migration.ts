/** A local cluster that migrates from a real store, and boto3 as the judge. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { type ClusterFile, clusterFilePath } from '../../../src/main/local/cluster-file.ts'
import { startUp, stopUp } from '../local-cluster.ts'
import { type Running, runCommand, spawnCli } from '../processes.ts'
import type { Peer } from './peers.ts'

export const python: string = process.env['TEST_BOTO3_PYTHON'] ?? 'python3'
export const boto3 = { boto3: (await runCommand('env', [python, '-c', 'import boto3'])).code === 0 }

export class MigrationSite {
  readonly root = mkdtempSync(join(tmpdir(), 'holdfast-migrate-'))
  readonly dir = join(this.root, 'cluster')
  #up: Running | undefined

  async start(flags: readonly string[]): Promise<void> {
    this.#up = await startUp(this.dir, flags)
  }

  get file(): ClusterFile {
    return JSON.parse(readFileSync(clusterFilePath(this.dir), 'utf8')) as ClusterFile
  }

  spawn(line: string, env: Peer['environment'] = {}): Running {
    return spawnCli([...line.split(' '), '--dir', this.dir], { env })
  }

  /** Returns the output of a command that must end with `code`. */
  async run(line: string, env: Peer['environment'] = {}, code = 0): Promise<string> {
    const ended = await this.spawn(line, env).ended
    expect(ended.code, `${line}: ${ended.stdout}${ended.stderr}`).to.equal(code)
    return line.includes('--json') ? ended.stdout : ended.stdout + ended.stderr
  }

  /** The program inherits no variable, so it finds no other key or endpoint. */
  async program(variables: Peer['environment'], ...words: string[]): Promise<string> {
    const all = { PATH: process.env['PATH'], HOME: this.root, AWS_EC2_METADATA_DISABLED: 'true', ...variables }
    const assignments = Object.entries(all).map(([name, value]) => `${name}=${value}`)
    const { code, output } = await runCommand('env', ['-i', ...assignments, ...words], 80_000)
    expect(code, output).to.equal(0)
    return output
  }

  /** Runs an action of test/foreign/migration.py on the peer. A comparison also gets this cluster. */
  boto(action: string, bucket: string, { origin, credentials }: Peer): Promise<string> {
    const stores: object[] = [{ endpoint: origin, ...credentials }]
    if (action.startsWith('compare')) stores.push({ ...this.file.s3, ca: this.file.security?.ca })
    const args = [action, bucket, ...stores.map((store) => JSON.stringify(store))]
    return this.program({}, python, resolve('test/foreign/migration.py'), ...args)
  }

  async stop(): Promise<void> {
    await stopUp(this.#up)
    rmSync(this.root, { recursive: true, force: true })
  }
}
