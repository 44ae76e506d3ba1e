/** Joins a real witness machine. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestMachine } from './machines.ts'

/** Resolves to the path of a new token. */
export async function witnessToken(server: TestMachine): Promise<string> {
  const path = join(server.dir, '..', 'witness-token')
  writeFileSync(path, await server.ok('token create --role witness'), { mode: 0o600 })
  return path
}

/** Resolves when the witness is ready: it is a member, or a spare. */
export async function joinWitness(witness: TestMachine, server: TestMachine): Promise<void> {
  witness.hasDisk = false
  await witness.start(server.joinFlags(await witnessToken(server)))
}
