/** `npm run soak`. The exit code is 0 if the soak passed, 1 if it failed, 2 if it cannot run, and 130 after Ctrl-C. */

import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { numberOf, say } from '../support/long-run.ts'
import { unmet } from '../support/requires.ts'
import { type FaultKind, faultKinds } from './faults.ts'
import { type Settings, Soak } from './run.ts'
import { Sites, soakNeeds } from './sites.ts'
import { summaryOf } from './summary.ts'

const usage = `Usage: npm run soak -- [--minutes 60] [--seed N] [--fault-every SECONDS] [--faults KIND,...] [--out FILE]
The default is a fault every 150 s. --out names the JSON file with the samples.
Kinds of fault: ${faultKinds.join(', ')}`

function readArguments(): Settings & { readonly out: string | undefined } {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '60' },
      seed: { type: 'string', default: String(randomInt(1_000_000)) },
      'fault-every': { type: 'string', default: '150' },
      faults: { type: 'string', default: faultKinds.join() },
      out: { type: 'string' },
    },
  })
  const kinds = values.faults.split(',') as FaultKind[]
  const unknown = kinds.find((kind) => !faultKinds.includes(kind))
  if (unknown !== undefined) throw new Error(`"${unknown}" is not a kind of fault`)
  return {
    runMs: 60_000 * numberOf('minutes', values.minutes, 0.5, 1440),
    seed: Math.floor(numberOf('seed', values.seed, 0, 2 ** 32 - 1)),
    faultEveryMs: 1000 * numberOf('fault-every', values['fault-every'], 1, 86_400),
    kinds,
    out: values.out,
  }
}

async function soak(settings: Settings, out: string | undefined): Promise<number> {
  const root = mkdtempSync(join(tmpdir(), 'holdfast-soak-'))
  const interrupt = new AbortController()
  const sites = new Sites(root, interrupt.signal)
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interrupt.abort())
  // A request may wait for minutes. Stopping the machines ends it.
  // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
  interrupt.signal.addEventListener('abort', () => void sites.stop())
  say(`seed ${settings.seed}, ${settings.runMs / 60_000} minutes, logs in ${root}`)
  let hasPassed = false
  try {
    await sites.start()
    const result = await new Soak(settings, sites, say).run()
    const path = out ?? `${root}.json`
    console.log(summaryOf(result))
    writeFileSync(path, `${JSON.stringify(result)}\n`)
    console.log(`The samples are in ${path}.`)
    hasPassed = result.failures.length === 0
  } catch (error) {
    if (!interrupt.signal.aborted) console.error(error)
  }
  await sites.stop()
  if (hasPassed || interrupt.signal.aborted) rmSync(root, { recursive: true, force: true })
  else console.log(`The logs and the metadata are kept in ${root}.`)
  if (interrupt.signal.aborted) return 130
  return hasPassed ? 0 : 1
}

function main(): Promise<number> | number {
  try {
    const { out, ...settings } = readArguments()
    const missing = unmet(soakNeeds())
    if (missing.length === 0) return soak(settings, out)
    console.error(`The soak needs Linux and root. It lacks: ${missing.join(', ')}.`)
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`)
  }
  return 2
}

// Timers of requests that will never be answered must not keep the process alive.
process.exit(await main())
