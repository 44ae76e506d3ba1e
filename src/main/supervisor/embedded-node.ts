/**
 * A node, gateway or replicator that runs inside this process, for `--single`. It has the arguments, ports, directory
 * and log file that it would have as a child process (node-process.ts), so a cluster can change between the two.
 */

import { openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { Environment } from '../../config/environment.ts'
import { loadConfig } from '../../config/load.ts'
import { metaConfig, storageConfig } from '../../config/node-config.ts'
import { securityConfig } from '../../config/node-security.ts'
import { metaOptions, storageOptions } from '../../config/options.ts'
import { masterKeyVariable } from '../../config/secrets.ts'
import { redirectLog } from '../../drivers/telemetry/log-json.ts'
import { asStoreError } from '../../model/errors.ts'
import { gatewayDefaults } from '../gateway/command.ts'
import type { NodeKind } from '../node/node-settings.ts'

type Flags = Record<string, string>
type Stopped = Promise<NodeJS.Signals>

let masterKey: Environment | undefined

/** Takes the master key out of the environment, which a storage node's health command inherits. */
function takeMasterKey(): Environment {
  masterKey ??= { [masterKeyVariable]: process.env[masterKeyVariable] }
  delete process.env[masterKeyVariable]
  return masterKey
}

/** `words` are pairs of `--name` and value. */
function flagsOf(words: readonly string[]): Flags {
  return Object.fromEntries(words.flatMap((word, at) => (at % 2 === 0 ? [[word.slice(2), words[at + 1] ?? '']] : [])))
}

async function runNode(command: string, flags: Flags, stopped: Stopped): Promise<void> {
  const environment = takeMasterKey()
  const values = loadConfig(command === 'storage' ? storageOptions : metaOptions, { flags, environment: process.env })
  const security = { config: securityConfig(values), environment, sharesProcess: true }
  if (command === 'storage') {
    const { runStorageNode } = await import('../node/storage-node.ts')
    return runStorageNode(storageConfig(values), security, stopped)
  }
  const { runMetaNode } = await import('../node/meta-node.ts')
  return runMetaNode(metaConfig(values, command === 'witness'), security, stopped)
}

function inCamelCase(flags: Flags): Flags {
  const nameOf = (flag: string): string => flag.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())
  return Object.fromEntries(Object.entries(flags).map(([flag, value]) => [nameOf(flag), value]))
}

async function runS3(flags: Flags, stopped: Stopped): Promise<void> {
  const [{ runGateway }, { gatewaySettings }] = await Promise.all([
    import('../gateway/run.ts'),
    import('../gateway/settings.ts'),
  ])
  // The gateway gets its cluster and identity from its flags alone.
  await runGateway(gatewaySettings({ ...gatewayDefaults, ...inCamelCase(flags) }, {}), stopped, () => undefined)
}

async function runCommand(command: string, flags: Flags, stopped: Stopped): Promise<void> {
  if (command === 's3') return runS3(flags, stopped)
  if (command !== 'replicator') return runNode(command, flags, stopped)
  const { runReplicator } = await import('../replicator/run.ts')
  return runReplicator(inCamelCase(flags), {}, stopped, () => undefined)
}

export class EmbeddedNode {
  readonly id: string
  readonly kind: NodeKind
  readonly logPath: string
  #args: readonly string[]
  #alive = false
  #failure = ''
  #onSignal: (signal: NodeJS.Signals) => void = () => undefined
  /** `stopped`, or the code of the error that ended the node. */
  exitReason = ''
  /** Resolves when the run that was started last has ended. */
  ended: Promise<void>

  /** Runs what `holdfast ARGS` would run, with its log in a file in `logs`. */
  constructor(id: string, kind: NodeKind, args: readonly string[], logs: string) {
    this.id = id
    this.kind = kind
    this.#args = args
    this.logPath = join(logs, `${id}.log`)
    const log = openSync(this.logPath, 'a')
    redirectLog(id, (text) => writeSync(log, text))
    this.ended = this.#run()
  }

  get alive(): boolean {
    return this.#alive
  }

  /** 0 when the node does not run. */
  get pid(): number {
    return this.#alive ? process.pid : 0
  }

  async #run(): Promise<void> {
    const [command = '', ...words] = this.#args
    let abandon = (): void => undefined
    const abandoned = new Promise<void>((resolve) => {
      abandon = resolve
    })
    const stopped = new Promise<NodeJS.Signals>((resolve) => {
      this.#onSignal = (signal) => (signal === 'SIGKILL' ? abandon() : resolve(signal))
    })
    this.#alive = true
    try {
      const flags = flagsOf(words)
      await Promise.race([runCommand(command, flags, stopped), abandoned])
      this.exitReason = 'stopped'
    } catch (error) {
      const { code, message } = asStoreError(error, `run ${this.id}`)
      this.exitReason = code
      this.#failure = message
    }
    this.#alive = false
  }

  restart(args: readonly string[] = this.#args): void {
    if (this.#alive) return
    this.#args = args
    this.ended = this.#run()
  }

  /** Stops the node. SIGKILL only ends the wait for it, so it is for a process that is about to exit. */
  signal(signal: 'SIGTERM' | 'SIGKILL'): void {
    this.#onSignal(signal)
  }

  /** The error that a child process would have printed last. */
  lastError(): string {
    return this.#failure
  }
}
