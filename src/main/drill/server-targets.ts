/** The child processes of `holdfast server`, as the targets of a live drill. */

import { addressOf } from '../../model/address.ts'
import type { Assignment, MachineNode } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { FaultTargets } from '../../server/drills/machine-faults.ts'
import { nodesOfAssignment } from '../../server/enrollment/files.ts'
import { clusterServed, httpOf } from '../local/node-http.ts'
import { localHost } from '../server/addresses.ts'
import type { Layout } from '../server/child-arguments.ts'
import { NodeProcess } from '../supervisor/node-process.ts'
import type { Child, Supervisor } from '../supervisor/supervisor.ts'

const signals = { kill: 'SIGKILL', stop: 'SIGTERM', pause: 'SIGSTOP' } as const

export function serverTargets(
  { settings, addresses }: Layout,
  supervisor: Supervisor,
  assignment: () => Assignment,
  storagePort: (id: string) => number,
): FaultTargets {
  const childOf = ({ role, id }: MachineNode): Child | undefined =>
    supervisor.children.find((child) => child.kind === role && child.id === (role === 'gateway' ? role : id))
  const addressOfNode = ({ role, id }: MachineNode): string =>
    role === 'gateway'
      ? addressOf(localHost(addresses.webListen), addresses.s3Port)
      : addressOf(localHost(addresses.nodeListen), role === 'meta' ? addresses.port : storagePort(id))
  return {
    isSingle: settings.single,
    firstUnready: async () => {
      // A storage node that was activated after the machine's start has no process.
      const nodes = nodesOfAssignment(assignment()).filter(
        (node) => node.role !== 'storage' || childOf(node) !== undefined,
      )
      const served = await Promise.all(nodes.map((node) => clusterServed(httpOf(addressOfNode(node)))))
      return nodes[served.indexOf(undefined)]
    },
    hold: (node, fault) => {
      const child = childOf(node)
      if (!(child instanceof NodeProcess && child.alive))
        throw new StoreError('CONDITION_FAILED', `${node.role} node ${node.id} has no running process of its own`)
      return {
        release: supervisor.hold(child, signals[fault]),
        effective: fault === 'pause' ? Promise.resolve() : child.ended,
      }
    },
  }
}
