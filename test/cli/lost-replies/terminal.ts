/** Runs a script of `holdfast` commands on simulated clusters, and records what its user sees. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { addCertCommands } from '../../../src/main/certs/cert-commands.ts'
import { addMasterKeyCommands } from '../../../src/main/master-key/commands.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { type ClientOptions, createClient } from '../../../src/sdk/client.ts'
import { closeAfter } from '../../../src/sim/recovery/context.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { chunkBytes, identityOf } from '../../storage/access/kit.ts'
import { runHoldfast } from '../../support/command-line.ts'
import type { ChooseLoss } from '../../support/clients/lost-replies.ts'
import { LossyCluster } from './cluster.ts'

export interface Script {
  readonly name: string
  /** The oldest cluster version that has all its commands. */
  readonly since: number
  readonly storages?: number
  readonly mode?: 'permissive'
  /** There is a second cluster, at `far:7400`. */
  readonly hasFarSite?: boolean
  run(terminal: Terminal): Promise<void>
}

interface Expected {
  /** Default 0. */
  readonly code?: number
  /** For an output that depends on timing. Only the match is recorded. */
  readonly says?: RegExp
  /** Default: a certificate with all rights. */
  readonly as?: Credentials | 'anonymous'
}

const sliceMs = 20
const noLoss: ChooseLoss = () => undefined

/** Hides ids, secrets and times, which differ between runs. */
function stable(text: string): string {
  return text
    .replace(/\d{4}-\d\d-\d\d[ T][\d:.]+Z?|\b1\d{12}\b/g, 'TIME')
    .replace(/\b[0-9a-f]{8,}\b|\bHF[A-Z0-9]{18}\b|[\w+/-]{40,}/g, 'ID')
    .replace(/\b(in|after) [\d.]+ m?s\b|[\d.]+ \w?i?B\/s/g, 'DURATION')
    .replace(/\b(version|at least) \d+/g, '$1 N')
    .replace(/--join \S+/, '--join LEADER')
    .replace(/ +/g, ' ')
}

export class Terminal {
  readonly near: LossyCluster
  readonly far: LossyCluster = new LossyCluster('far')
  readonly s3: MemoryS3
  readonly transcript: string[] = []
  readonly dir: string
  /** Called for each command. */
  readonly #plan: () => ChooseLoss

  constructor(near: LossyCluster, dir: string, plan: () => ChooseLoss) {
    this.near = near
    this.dir = dir
    this.#plan = plan
    this.s3 = new MemoryS3({ ...near.process({ tls: true }), crypto: nodeCrypto })
  }

  /** Runs a command that loses replies, and returns its stdout. */
  change(line: string, expected: Expected = {}): Promise<string> {
    return this.#run(line, expected, this.#plan())
  }

  /** Runs a command that loses none. */
  show(line: string, expected: Expected = {}): Promise<string> {
    return this.#run(line, expected, noLoss)
  }

  /** For calls that only the SDK makes. They lose replies. */
  async sdk<T>(work: (store: Store) => Promise<T>): Promise<T> {
    const store = this.connect(this.near, {}, this.#plan())
    return await closeAfter(store, work(store))
  }

  async file(name: string, content: string | object): Promise<string> {
    await writeFile(join(this.dir, name), typeof content === 'string' ? content : JSON.stringify(content))
    return join(this.dir, name)
  }

  async until(isDone: () => Promise<boolean>): Promise<void> {
    for (let polls = 0; !(await isDone()); polls++) {
      expect(polls, `polls of ${isDone.toString()}`).to.be.below(600)
      await this.near.sleep(100)
    }
  }

  connect(
    cluster: LossyCluster,
    options: Partial<ClientOptions>,
    choose: ChooseLoss = noLoss,
    as?: Expected['as'],
  ): Store {
    const shown =
      as === undefined ? { node: identityOf('meta', 'admin') } : as === 'anonymous' ? {} : { credentials: as }
    const env = cluster.process({ tls: true, ...shown })
    const meta = cluster.metas.map(({ address }) => address)
    return createClient({ ...env, net: cluster.lossy(env.net, choose) }, { meta, chunkBytes, ...options })
  }

  async #run(line: string, { code = 0, says, as }: Expected, choose: ChooseLoss): Promise<string> {
    const lost: string[] = []
    const noted: ChooseLoss = (call) => {
      const loss = choose(call)
      if (loss !== undefined) lost.push(call)
      return loss
    }
    const { credentials, openHttp } = this.s3
    const surroundings: Pick<Surroundings, 'connect' | 's3Env' | 'environment'> = {
      connect: async ({ meta, sessions, retryMs }) =>
        this.connect(meta === 'far:7400' ? this.far : this.near, { sessions, retryMs }, noted, as),
      s3Env: async () => ({ ...this.near.process({ tls: true }), crypto: nodeCrypto, openHttp }),
      environment: {
        HOME: this.dir,
        AWS_ACCESS_KEY_ID: credentials.accessKeyId,
        AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
      },
    }
    const said = await runHoldfast(line.split(' '), surroundings, (program, all) => {
      addCertCommands(program, all)
      addMasterKeyCommands(program, all)
    })
    const output = said.out + said.err
    const context = `holdfast ${line} (lost: ${lost.join(', ')})\n${output}`
    expect(said.code, context).to.equal(code)
    if (says !== undefined) expect(output, context).to.match(says)
    // A session stores the code of a refusal, but not its words.
    const shown = says?.exec(output)?.[0] ?? (code === 0 ? output : said.out)
    this.transcript.push(stable(`$ ${line}\n${shown}`.replaceAll(this.dir, '.')))
    return said.out
  }
}

/** Returns the transcript. Virtual time advances in slices, because the commands also wait for real files. */
export async function runScript(script: Script, plan: () => ChooseLoss, version?: number): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'holdfast-replies-'))
  try {
    const terminal = new Terminal(new LossyCluster('near', script.mode), dir, plan)
    const clusters = script.hasFarSite === true ? [terminal.near, terminal.far] : [terminal.near]
    for (const cluster of clusters) await cluster.startAt(version, script.storages)
    const ended = new AbortController()
    const running = script.run(terminal).finally(() => ended.abort())
    running.catch(() => undefined)
    while (!ended.signal.aborted) for (const cluster of clusters) await cluster.pass(sliceMs)
    await running
    return terminal.transcript.join('\n')
  } finally {
    await rm(dir, { recursive: true, force: true })
  }
}
