/** Decides which TCP ports must be free before a machine starts. */

import { adminPortOffset } from '../../model/address.ts'
import { storagePortOffset } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'

export function withAdmin(port: number): number[] {
  return [port, port + adminPortOffset]
}

/** `meta: false` leaves out the meta node's ports. Throws USAGE. */
export function neededPorts(
  { port, s3Port, consolePort }: { readonly port: number; readonly s3Port: number; readonly consolePort: number },
  { meta, storage }: { readonly meta: boolean; readonly storage: number },
): { readonly nodes: readonly number[]; readonly web: readonly number[] } {
  const storagePorts = Array.from({ length: Math.max(1, storage) }, (_, at) => port + storagePortOffset + at)
  const nodePorts = [port, ...storagePorts].flatMap(withAdmin)
  if (withAdmin(s3Port).some((one) => [...nodePorts, consolePort].includes(one))) {
    throw new StoreError('USAGE', `--s3-port ${s3Port} is another port of this machine: choose a different one`)
  }
  return { nodes: nodePorts.slice(meta ? 0 : 2), web: [...withAdmin(s3Port), consolePort] }
}
