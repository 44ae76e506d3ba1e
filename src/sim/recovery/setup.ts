/** `--init`, `--join` and `--restore` on simulated ports. It mirrors src/main/server/setup. */

import { toHex } from '../../base/bytes.ts'
import { sealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { addressOf } from '../../model/address.ts'
import { enrollmentLimits } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { undoPeriods } from '../../model/objects/undo.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { createClient } from '../../sdk/client.ts'
import { Enrollment } from '../../server/enrollment/enrollment.ts'
import { MachineFiles } from '../../server/enrollment/files.ts'
import { metaIdentity } from '../../server/member/meta-directory.ts'
import type { NamedSource } from '../../server/restore/furthest-state.ts'
import { restoreMachine } from '../../server/restore/restore-machine.ts'
import type { RestoreEnv } from '../../server/restore/restore-node.ts'
import { ownersOf } from '../../server/start/assign-disks.ts'
import { inspectDisks } from '../../server/start/inspect-disks.ts'
import { closeAfter, firstPort } from './context.ts'
import { authority } from './pki.ts'
import type { ServerPorts } from './ports.ts'

/** Creates a token at the member `address`, and joins with it. */
export async function joinCluster(ports: ServerPorts, address: string, metaId?: string): Promise<Enrollment> {
  const { env, signal, data, state } = ports
  const { name, host } = ports.place
  const store = createClient(env, { meta: [address] })
  const role = ports.place.disks.length === 0 ? 'witness' : 'server'
  const { token } = await closeAfter(store, store.admin.tokens.create({ role, signal }))
  const owners = ownersOf(await inspectDisks(env, { dir: data.path, disks: ports.diskPaths }), state.current.disks)
  const request = { name, host, port: firstPort, s3Names: [], metaId, ...owners }
  const enrollment = await Enrollment.join(ports.security, { address, token, request, listenHost: host, signal })
  await state.update({ unfinished: undefined, refusal: undefined })
  return enrollment
}

/** Resolves to its address. */
async function startOnlyMember({ supervisor, env, place, signal }: ServerPorts, id: string): Promise<string> {
  supervisor.start(id, () => undefined)
  while (supervisor.metaNode?.ready() !== true) {
    if (supervisor.hasEnded) throw new StoreError('UNAVAILABLE', `meta node ${id} did not start`)
    await sleep(env.clock, 100, signal)
  }
  return addressOf(place.host, firstPort)
}

export async function initCluster(ports: ServerPorts): Promise<Enrollment> {
  const { env, place } = ports
  const address = await startOnlyMember(ports, place.name)
  const store = createClient(env, { meta: [address] })
  const { defaults, undo } = store.admin
  await closeAfter(
    store,
    Promise.all([defaults.set({ replicas: 'grow' }), undo.set({ periodMs: undoPeriods.defaultMs })]),
  )
  // The call for this needs security, which is off here.
  await ports.supervisor.metaNode?.propose({
    kind: 'importAuthority',
    nowMs: env.clock.wallMs(),
    cert: authority.cert,
    sealedKey: sealAuthority(ports.context, env.entropy.bytes(12), authority),
    certificateMs: enrollmentLimits.certificateMsDefault,
    adminKeyId: '',
    s3KeyId: '',
  })
  return joinCluster(ports, address, place.name)
}

function namedSource({ data, backupDisks }: ServerPorts, path: string): NamedSource {
  const name = path.replace(/.*\//, '')
  const disk = backupDisks.find((one) => one.pathOf(name) === path)
  if (disk === undefined) return { kind: 'directory', path, stores: data.metaStores(name) }
  return name.endsWith('.hfj') ? { kind: 'journal', path } : { kind: 'backup', path, read: () => disk.io.read(name) }
}

function restoreEnv({ env, context }: ServerPorts): RestoreEnv {
  return {
    ...env,
    crypto: context.crypto,
    connect: async () => env.net,
    checkStopped: async (_clusterId, members) => {
      const running = members.find(({ address }) => context.net.listenerAt(address) !== undefined)
      if (running === undefined) return
      throw new StoreError('CONDITION_FAILED', `meta node ${running.id} is running: stop the other servers first`)
    },
  }
}

/** `backup` is the value of `--backup`. */
export async function restoreCluster(
  ports: ServerPorts,
  before: Enrollment | undefined,
  backup?: string,
): Promise<void> {
  const { env, data, state, place } = ports
  const { masterKey } = ports.context
  const restored = await restoreMachine(restoreEnv(ports), {
    data,
    state,
    disks: ports.backupDisks,
    named: backup === undefined ? undefined : namedSource(ports, backup),
    masterKeys: [masterKey],
    laterMembers: before?.assignment.members,
    memberOf: async () => ({
      node: `${place.name}-${toHex(env.entropy.bytes(3))}`,
      addresses: [addressOf(place.host, firstPort)],
    }),
  })
  if (restored !== undefined)
    place.say([`restored ${restored.file} to entry ${restored.reachedIndex}`, ...restored.warnings].join('. '))
  await new MachineFiles(ports.security).addMasterKey(masterKey)
  const id = (await metaIdentity(data))?.node ?? ''
  await joinCluster(ports, await startOnlyMember(ports, id), id)
}
