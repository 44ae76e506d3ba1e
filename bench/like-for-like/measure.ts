/** Measures running stores side by side: at rest, under light load, under full load, and after a long rest. */

import { median, nowMs, pause, say } from '../lib/figures.ts'
import { mebibytesOf } from '../lib/usage.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { type Cell, type CellFigures, CellRunner } from '../s3/cells.ts'
import { codedIngest } from './coded.ts'
import { codedFile } from './coded-file.ts'
import { ofEncrypted, ofManyKeys } from './everyday.ts'
import { lightLoad, requestsPerSecond, wakeUpsUnderLightLoad } from './light-load.ts'
import { codedOnLimitedLinks, onLimitedLinks } from './links.ts'
import { parts, type Plan, type Row } from './plan.ts'
import { ofRanges } from './ranges.ts'
import { cpuOfStore } from './stores.ts'

const [small, large] = [4 << 10, 4 << 20]
const readSetOf = (bytes: number): number => (bytes === small ? 2000 : 64)

function cellOf(kind: 'get' | 'put', bytes: number, inFlight: number): Cell {
  return { name: `${kind}-${bytes === small ? '4k' : '4m'}-${inFlight}`, kind, bytes, inFlight }
}

const cells = (['get', 'put'] as const).flatMap((kind) => [
  cellOf(kind, small, 1),
  cellOf(kind, small, 64),
  cellOf(kind, large, 8),
])

function memoryRow(when: string, stores: readonly S3Store[]): Row {
  return { name: `${when}, MiB`, values: stores.map(({ pids }) => mebibytesOf(Object.values(pids), 'Pss')) }
}

async function atRest(stores: readonly S3Store[], { restSeconds, seconds }: Plan): Promise<Row[]> {
  await pause(restSeconds * 1000)
  const cpuPercentOf = async (store: S3Store): Promise<number> => {
    const [startCpu, startMs] = [cpuOfStore(store), nowMs()]
    await pause(seconds * 10_000)
    return (100 * (cpuOfStore(store) - startCpu)) / ((nowMs() - startMs) / 1000)
  }
  return [
    { name: 'at rest, % of a core', values: await Promise.all(stores.map(cpuPercentOf)) },
    memoryRow('at rest', stores),
  ]
}

async function underLightLoad(stores: readonly S3Store[], { seconds }: Plan): Promise<Row[]> {
  const loads = await lightLoad(stores, 'light', seconds * 10)
  const wakeUps = await wakeUpsUnderLightLoad(stores, seconds * 10)
  const name = `${requestsPerSecond} a second`
  return [
    { name: `${name}, get ms`, values: loads.map(({ getMs }) => median(getMs)) },
    { name: `${name}, put ms`, values: loads.map(({ putMs }) => median(putMs)) },
    { name: `${name}, CPU ms`, values: loads.map(({ cpuMs }) => cpuMs) },
    { name: `${name}, wake-ups a get`, values: wakeUps.map(({ get }) => get) },
    { name: `${name}, wake-ups a put`, values: wakeUps.map(({ put }) => put) },
  ]
}

async function afterIdling(stores: readonly S3Store[], { idleSeconds }: Plan): Promise<Row[]> {
  await pause(idleSeconds * 1000)
  const samples = await lightLoad(stores, 'idle', 2)
  const name = `after ${idleSeconds} idle s`
  return [
    { name: `${name}, first put ms`, values: samples.map(({ putMs }) => putMs[0] ?? Number.NaN), samples },
    { name: `${name}, get ms`, values: samples.map(({ getMs }) => median(getMs)) },
    { name: `${name}, put ms`, values: samples.map(({ putMs }) => median(putMs)) },
    memoryRow(name, stores),
  ]
}

const cpuMsOf = ({ serverCpuMs }: CellFigures): number => Object.values(serverCpuMs).reduce((sum, ms) => sum + ms, 0)

async function underFullLoad(stores: readonly S3Store[], { rounds, seconds, warmSeconds }: Plan): Promise<Row[]> {
  // Searching for the processes during a round would take the client's time.
  const runners = stores.map((store) => new CellRunner({ ...store }, readSetOf))
  for (const runner of runners) {
    await runner.measure(cellOf('put', small, 8), warmSeconds * 0.7)
    for (const cell of cells) await runner.prepare(cell)
    await runner.measure(cellOf('get', small, 4), warmSeconds * 0.3)
  }
  const rows: Row[] = []
  for (const cell of cells) {
    const turns = runners.map((runner) => ({ runner, figures: [] as CellFigures[] }))
    for (let round = 0; round < rounds; round++) {
      for (const { runner, figures } of round % 2 === 0 ? turns : turns.toReversed()) {
        figures.push(await runner.measure(cell, seconds))
      }
    }
    const samples = turns.map(({ figures }) => figures)
    const rates = samples.map((own) => median(own.map(({ perSecond }) => perSecond)))
    say(`${cell.name}: ${rates.map(Math.round).join(', ')} a second`)
    rows.push(
      { name: `${cell.name}, a second`, values: rates, samples },
      { name: `${cell.name}, CPU ms`, values: samples.map((own) => median(own.map(cpuMsOf))) },
    )
  }
  return [...rows, memoryRow('after full load', stores)]
}

const measurements = {
  rest: atRest,
  light: underLightLoad,
  full: underFullLoad,
  idle: afterIdling,
  links: onLimitedLinks,
  ranges: ofRanges,
  coded: codedIngest,
  'coded-file': codedFile,
  'coded-links': codedOnLimitedLinks,
  encrypted: ofEncrypted,
  keys: ofManyKeys,
}

export async function measure(stores: readonly S3Store[], plan: Plan): Promise<Row[]> {
  const rows: Row[] = []
  for (const part of parts.filter((one) => plan.parts.has(one))) {
    say(`measuring ${part}`)
    rows.push(...(await measurements[part](stores, plan)))
  }
  return rows
}
