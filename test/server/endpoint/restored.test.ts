/** Which restored clusters use the endpoint setting. test/long/endpoint/address-setting.test.ts restores real servers. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import { encode } from '../../../src/base/schema.ts'
import { placeOf } from '../../../src/core/meta/endpoint/execute.ts'
import { endpointKey, endpointRecord } from '../../../src/core/meta/endpoint/schema.ts'
import type { MachineRecord } from '../../../src/core/meta/machines/schema.ts'
import { assignedEndpoint, type EndpointSources, needsConfirmation } from '../../../src/meta/endpoint/stored.ts'
import { createPoints } from '../../../src/meta/state/queries.ts'
import { noEndpoint } from '../../../src/model/endpoint/setting.ts'

function server(host: string, more: Partial<MachineRecord> = {}): MachineRecord {
  return { role: 'server', host, port: 7400, s3Names: [], ...more } as MachineRecord
}

function cluster(clusterId: string, incarnation: number): EndpointSources {
  const places = [server('10.0.0.1'), server('127.0.0.1', { s3Names: ['nas'] })].map(placeOf)
  const setting = { ...noEndpoint, address: '10.0.0.10' }
  const value = encode(endpointRecord, { setting, clusterId: 'original', incarnation: 1, places })
  const points = createPoints((key) => (equalBytes(key, endpointKey) ? value : undefined))
  const record = { clusterId } as ReturnType<typeof points.cluster>
  return { machine: { points, cluster: () => record }, replicator: { clusterIncarnation: () => incarnation } }
}

function outcome(sources: EndpointSources, machine: MachineRecord): string {
  const assigned = assignedEndpoint(sources, machine).endpoint ? 'assigned' : 'withheld'
  return needsConfirmation(sources, machine) ? `${assigned} and confirmed` : assigned
}

describe('the endpoint setting after a restore', () => {
  it('knows the servers that joined or moved before it', () => {
    expect(outcome(cluster('original', 1), server('10.0.0.1'))).to.equal('assigned')
    expect(outcome(cluster('original', 1), server('10.0.0.4'))).to.equal('assigned and confirmed')
  })

  it('is resumed only by a server at a former place', () => {
    const restored = cluster('original', 2)
    for (const one of [server('10.0.0.1'), server('127.0.0.1', { s3Names: ['nas'] })])
      expect(outcome(restored, one)).to.equal('assigned and confirmed')
    for (const one of [
      server('10.0.0.4'),
      server('10.0.0.1', { port: 7500 }),
      server('127.0.0.1', { s3Names: ['laptop'] }),
    ])
      expect(outcome(restored, one)).to.equal('withheld')
  })

  it('is never resumed in a cluster from the archive', () => {
    for (const incarnation of [1, 2])
      expect(outcome(cluster('copy', incarnation), server('10.0.0.1'))).to.equal('withheld')
  })
})
