/** The sessions of two machines, against a store in memory. */

import { expect } from 'chai'
import { Sessions } from '../../../src/gateway/nbd/sessions.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { SimSpoolFolder } from '../../../src/sim/clients/spool-folder.ts'
import { simLog } from '../../../src/sim/world/sinks.ts'
import { type Client, filled, type Rig, runsOf, simulate, volumeBytes } from '../../sdk/volumes/rig.ts'
import { codeOf } from '../../support/outcomes.ts'

function sessionsOf(rig: Rig, machine: string, { volumes }: Client = rig.client()): Sessions {
  const folders = { names: () => [], folder: () => new SimSpoolFolder(), removeIfEmpty: async () => undefined }
  const log = simLog(rig.world, machine, () => undefined)
  return new Sessions({ volumes, log, client: machine, machine, folders })
}

/** Writes and flushes. */
async function write(sessions: Sessions, exportName: string, value: number): Promise<void> {
  const { volume } = (await sessions.acquire(exportName)).attachment
  await volume.write(0, filled(1, value))
  await volume.flush()
}

describe('the sessions of a machine', () => {
  for (const role of ['holder', 'standby']) {
    it(`give a new user no ${role} of a migration, and fence the other one when forced (session rule 8)`, () =>
      simulate(async (rig) => {
        await rig.client().volumes.create('v', { size: volumeBytes })
        const [a, b] = [sessionsOf(rig, 'a'), sessionsOf(rig, 'b')]
        const source = await a.begin('v')
        const target = await b.begin('v', { incoming: true })
        expect(await b.begin('v', { incoming: true })).to.include({ id: target.id })
        const [own, other, { exportName }] = role === 'holder' ? ([a, b, target] as const) : ([b, a, source] as const)
        expect(await own.begin('v').catch(String)).to.include('a migration shares it')
        await write(own, (await own.begin('v', { force: true })).exportName, 1)
        expect(await codeOf(write(other, exportName, 2))).to.equal('FENCED')
        expect(await own.begin('v')).to.include({ isNew: false })
      }))
  }

  for (const code of ['UNAUTHENTICATED', 'TLS_FAILED'] as const) {
    it(`wait out ${code}, and say so (session rule 6)`, () =>
      simulate(async (rig) => {
        const client = rig.client()
        await client.volumes.create('v', { size: volumeBytes })
        const sessions = sessionsOf(rig, 'a', client)
        const { exportName } = await sessions.begin('v')
        const commit = client.port.commit.bind(client.port)
        client.port.commit = () => Promise.reject(new StoreError(code, 'the key is refused'))
        const written = codeOf(write(sessions, exportName, 1))
        await rig.sleep(120_000)
        expect((await sessions.list())[0]?.reason).to.equal('the key is refused')
        expect(rig.warnings).to.include('volume waits for the cluster: the key is refused')
        client.port.commit = commit
        expect(await written).to.equal('none')
        await rig.sleep(5000)
        expect((await sessions.list())[0]?.reason).to.equal(null)
        expect(runsOf(await rig.stored())).to.deep.equal(['0+1=1'])
      }))
  }

  it('serve a snapshot whose name has a time, and no name without an id', () =>
    simulate(async (rig) => {
      const { volumes } = rig.client()
      await volumes.create('v', { size: volumeBytes })
      await volumes.schedule('v', { everyMs: 60_000, keepMs: 60_000 })
      const sessions = sessionsOf(rig, 'a')
      const { exportName, id } = await sessions.begin((await volumes.takeScheduled('v'))?.name ?? '')
      expect(await sessions.describe(exportName)).to.include({ size: volumeBytes, isReadOnly: true })
      for (const name of ['v', id, `/${id}`, `a b/${id}`, 'v/1'])
        expect(await codeOf(sessions.describe(name)), name).to.equal('NOT_FOUND')
    }))
})
