/** Old copies of the directories of stopped machines, and the hold that they cause. */

import { cpSync, rmSync, statSync } from 'node:fs'
import { expect } from 'chai'
import type { HistoryEvidence } from '../../../src/model/history/evidence.ts'
import type { DeletesStatus } from '../../../src/sdk/api/admin-types.ts'
import { until } from '../processes.ts'
import { contentOf, type TestMachine } from './machines.ts'

let copies = 0

/** Returns the function that puts the copies back. */
export function copyAside(...directories: string[]): () => void {
  const suffix = `.copy-${++copies}`
  const options = { recursive: true, filter: (path: string) => !statSync(path).isSocket() }
  for (const path of directories) cpSync(path, path + suffix, options)
  return () => {
    for (const path of directories) {
      rmSync(path, { recursive: true })
      cpSync(path + suffix, path, options)
    }
  }
}

/** Puts objects into the bucket `photos`, and resolves to their keys. */
export async function putPhotos(machine: TestMachine, prefix: string, count: number): Promise<string[]> {
  await machine.s3('PUT', '/photos')
  const keys = Array.from({ length: count }, (_, at) => `${prefix}-${at}`)
  for (const key of keys) {
    const { status, text } = await machine.s3('PUT', `/photos/${key}`, contentOf(key))
    expect(status, text).to.equal(200)
  }
  return keys
}

/** Waits until deletes are held with such evidence, and at least `replicas` unknown replicas are counted. */
export function untilHeld(
  machine: TestMachine,
  wanted: Partial<HistoryEvidence>,
  replicas = 0,
): Promise<DeletesStatus> {
  const matches = (one: HistoryEvidence): boolean => JSON.stringify({ ...one, ...wanted }) === JSON.stringify(one)
  return machine.withStore((store) =>
    until('deletes are held', async () => {
      const status = await store.admin.deletes.status({ timeoutMs: 3000 })
      const isHeld = status.held && status.evidence?.some(matches) && status.unknownReplicas >= replicas
      expect(isHeld, JSON.stringify(status)).to.equal(true)
      return status
    }),
  )
}
