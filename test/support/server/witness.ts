/** Joins a real witness machine. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** Resolves to the path of a new token. */
export async function witnessToken(server: TestMachine): Promise<string> {
  const path = join(server.dir, '..', 'witness-token')
  writeFileSync(path, await server.ok('token create --role witness'), { mode: 0o600 })
  return path
}

/** Resolves when the witness is ready: it is a member, or a spare. */
export async function joinWitness(
  witness: TestMachine,
  server: TestMachine,
  env: Record<string, string> = {},
): Promise<void> {
  witness.hasDisk = false
  await witness.start(server.joinFlags(await witnessToken(server)), env)
}

/** Waits until the cluster's only witness has this id, and has the leader's log. */
export async function untilWitness(server: TestMachine, id: string): Promise<void> {
  await server.withStore((store) =>
    until(`witness ${id} votes`, async () => {
      const { meta } = await store.admin.status({ timeoutMs: 3000 })
      const witnesses = meta.filter(({ role }) => role === 'witness')
      return expect(witnesses.map((one) => [one.id, one.reachable, one.applied > 0])).to.eql([[id, true, true]])
    }),
  )
}
