/** `npm run ageing`. The exit code is 0 if the run passed, 1 if it failed, 2 if it cannot run, and 130 after Ctrl-C. */

import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { numberOf, say } from '../support/long-run.ts'
import { unmet } from '../support/requires.ts'
import { Cluster, sizes } from './cluster.ts'
import { ageingNeeds, namespaceFlags } from './namespace.ts'
import { Ageing, type Settings } from './run.ts'
import { Tally } from './tally.ts'

const usage = `Usage: npm run ageing -- [--minutes 60] [--machines 1|2|3] [--single] [--small] [--stripes] [--directory] [--seed N] [--rate N]
Two machines get a witness. --small stores less data. --stripes adds a bucket with 4+2, and needs three machines.
--directory keeps the archive on a disk that comes and goes.
--rate is the most operations a second. With --minutes 0, the load ends as soon as each event has happened a few times.`
const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

function readArguments(): Settings {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '60' },
      machines: { type: 'string', default: '3' },
      single: { type: 'boolean', default: false },
      small: { type: 'boolean', default: false },
      stripes: { type: 'boolean', default: false },
      directory: { type: 'boolean', default: false },
      seed: { type: 'string', default: String(randomInt(1_000_000)) },
      rate: { type: 'string' },
    },
  })
  if (!['1', '2', '3'].includes(values.machines)) throw new Error('--machines must be 1, 2 or 3')
  if (values.stripes && values.machines !== '3') throw new Error('--stripes needs --machines 3')
  return {
    minutes: numberOf('minutes', values.minutes, 0, 1440),
    machines: Number(values.machines),
    single: values.single,
    stripes: values.stripes,
    directory: values.directory,
    sizes: values.small ? sizes.small : sizes.normal,
    seed: Math.floor(numberOf('seed', values.seed, 0, 2 ** 32 - 1)),
    // A lower rate would not bring the required events.
    rate: values.rate === undefined ? Infinity : numberOf('rate', values.rate, 30, 1_000_000),
  }
}

async function age(settings: Settings): Promise<number> {
  const root = mkdtempSync(join(tmpdir(), 'holdfast-ageing-'))
  const tally = new Tally()
  const cluster = new Cluster(root, settings, tally)
  const ageing = new Ageing(settings, cluster, tally, say)
  const interrupted = new Promise<true>((resolve) => {
    for (const name of stopSignals) process.on(name, () => resolve(true))
    process.on('disconnect', () => resolve(true))
  })
  say(`seed ${settings.seed}, ${settings.minutes} minutes, logs in ${root}`)
  const run = ageing.run().catch((error: unknown) => {
    if (!tally.failed.aborted) tally.fail((error as Error).stack ?? String(error))
  })
  const isInterrupted = (await Promise.race([run, once(tally.failed, 'abort'), interrupted])) === true
  // Stopping the machines makes further requests fail.
  const failures = isInterrupted ? [] : [...tally.failures]
  console.log(ageing.facts.map((fact) => `  ${fact}`).join('\n'))
  for (const failure of failures) console.log(`FAILED at ${failure}`)
  await cluster.close(failures.length > 0)
  if (failures.length > 0) {
    say(`The logs, the metadata and copies of the disks are kept in ${root}.`)
    return 1
  }
  rmSync(root, { recursive: true, force: true })
  if (!isInterrupted) say('The ageing test has passed.')
  return isInterrupted ? 130 : 0
}

/** The child knows by its channel that it is in the namespace, and that this process has ended. */
async function repeatInNamespace(): Promise<number> {
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const child = spawn('unshare', [...namespaceFlags, ...command], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  for (const name of stopSignals) process.on(name, () => child.kill(name))
  const [code] = (await once(child, 'exit')) as [number | null]
  return code ?? 1
}

function main(): Promise<number> | number {
  try {
    const settings = readArguments()
    if (process.connected) return age(settings)
    const missing = unmet([ageingNeeds()])
    if (missing.length === 0) return repeatInNamespace()
    console.error(`The ageing test needs Linux, and root or user namespaces. It lacks: ${missing.join(', ')}.`)
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`)
  }
  return 2
}

// Timers of requests that will never be answered must not keep the process alive.
process.exit(await main())
