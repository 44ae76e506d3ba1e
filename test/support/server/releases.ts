/** Release trees in a temporary directory, and a stand-in for the unit that starts them through the launcher. */

import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Running, spawnProgram } from '../processes.ts'
import type { TestMachine } from './machines.ts'

export interface ReleaseChanges {
  readonly clusterVersion?: number
  /** Shell lines that run before the command. */
  readonly prelude?: string
}

/** Copies this build to `tree`, as the release `version`. */
export function installRelease(tree: string, version: string, { prelude = '', ...fields }: ReleaseChanges = {}): void {
  mkdirSync(tree, { recursive: true })
  const filter = (path: string): boolean => !/\.(map|d\.ts)$|\.cache/.test(path)
  for (const part of ['bin', 'dist/src', 'dist/bundle']) cpSync(part, join(tree, part), { recursive: true, filter })
  for (const part of ['node_modules', 'proto']) symlinkSync(resolve(part), join(tree, part))
  const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as object
  writeFileSync(join(tree, 'package.json'), JSON.stringify({ ...manifest, version, ...fields }))
  const command = readFileSync('bin/holdfast', 'utf8').replace("':' /*\n", (start) => `${start}${prelude}\n`)
  writeFileSync(join(tree, 'bin/holdfast'), command)
}

/** Starts a machine again after every exit. */
export class LaunchedServer {
  readonly runs: Running[] = []
  readonly #ended: Promise<void>
  #isStopped = false

  /** `tree` gives the release that was installed last. */
  constructor(machine: TestMachine, tree: () => string) {
    this.#ended = this.#run(machine, tree)
  }

  async #run(machine: TestMachine, tree: () => string): Promise<void> {
    const env = {
      PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
      HOLDFAST_SPACE_WARNING: '0',
      HOLDFAST_CORES: '2',
    }
    while (!this.#isStopped) {
      const run = spawnProgram(join(tree(), 'bin/holdfast-launch'), ['server', '--data', machine.dir], { env })
      this.runs.push(machine.adopt(run))
      await run.ended
      await sleep(this.#isStopped ? 0 : 500)
    }
  }

  stop(): Promise<void> {
    this.#isStopped = true
    this.runs.at(-1)?.child.kill('SIGTERM')
    return this.#ended
  }
}
