/** Garage with three nodes in three zones, three copies, LMDB and no compression. Each node serves S3. */

import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Daemons, freePorts, loopback } from './daemons.ts'
import { region, type S3Store } from './s3-store.ts'

interface GarageNode {
  readonly name: string
  readonly home: string
  readonly config: string
  readonly rpc: string
  readonly s3: string
}

const hex = (bytes: number): string => randomBytes(bytes).toString('hex')

function configOf({ home, rpc, s3 }: GarageNode, secret: string, syncs: boolean): string {
  const lines = (settings: object): string[] =>
    Object.entries(settings).map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
  const general = {
    metadata_dir: join(home, 'meta'),
    data_dir: join(home, 'data'),
    db_engine: 'lmdb',
    replication_factor: 3,
    consistency_mode: 'consistent',
    metadata_fsync: syncs,
    data_fsync: syncs,
    compression_level: 'none',
    rpc_bind_addr: rpc,
    rpc_public_addr: rpc,
    rpc_secret: secret,
  }
  return [...lines(general), '[s3_api]', ...lines({ s3_region: region, api_bind_addr: s3 }), ''].join('\n')
}

/** `syncs`: whether data and metadata are synced before an answer. Garage's own default is not to. */
export async function startGarage(directory: string, syncs = true): Promise<S3Store> {
  const key = { accessKeyId: `GK${hex(12)}`, secretAccessKey: hex(32) }
  const daemons = new Daemons(directory, { RUST_LOG: 'warn' })
  const ports = await freePorts(6)
  const secret = hex(32)
  const nodes = ['node1', 'node2', 'node3'].map((name): GarageNode => {
    const [rpc, s3] = ports.splice(0, 2)
    const home = join(directory, name)
    return { name, home, config: `${home}.toml`, rpc: `${loopback}:${rpc}`, s3: `${loopback}:${s3}` }
  })
  const tell = ({ name, config }: GarageNode, ...command: string[]): Promise<string> =>
    daemons.until(`${name} obeys "${command.slice(0, 2).join(' ')}"`, () =>
      daemons.run('garage', ['-c', config, ...command]),
    )

  for (const node of nodes) {
    writeFileSync(node.config, configOf(node, secret, syncs))
    daemons.start(node.name, 'garage', ['-c', node.config, 'server'])
  }
  const first = nodes[0] as GarageNode
  const addresses = new Map<GarageNode, string>()
  for (const [index, node] of nodes.entries()) {
    await tell(node, 'status')
    const address = (await tell(node, 'node', 'id', '-q')).trim()
    addresses.set(node, address)
    for (const earlier of nodes.slice(0, index)) await tell(earlier, 'node', 'connect', address)
    await tell(first, 'layout', 'assign', '-z', node.name, '-c', '50G', address.replace(/@.*/, ''))
  }
  await tell(first, 'layout', 'apply', '--version', '1')
  await tell(first, 'key', 'import', '--yes', '-n', 'bench', key.accessKeyId, key.secretAccessKey)
  await tell(first, 'key', 'allow', '--create-bucket', key.accessKeyId)
  // A node can lose its connections during the set-up, and is slow to dial again by itself.
  for (const node of nodes) {
    await daemons.until(`${node.name} reaches the other nodes`, async () => {
      const [healthy = ''] = (await tell(node, 'status')).split('FAILED')
      const lost = [...addresses].filter(([{ rpc }]) => !healthy.includes(rpc))
      for (const [, address] of lost) await tell(node, 'node', 'connect', address)
      if (lost.length > 0) throw new Error(`${lost.length} nodes are not connected`)
      return true
    })
  }
  return {
    ...key,
    endpoints: nodes.map((node) => node.s3),
    pids: daemons.pids,
    dataDirectories: nodes.map((node) => node.home),
    stop: () => daemons.stop(),
  }
}
