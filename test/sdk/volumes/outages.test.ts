/** Volumes during outages, and beside a volume that is damaged or cannot store. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { lostError } from '../../../src/sdk/read/read-failures.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { filled, runsOf, simulate, store, tiny } from './rig.ts'

/** The error of a read whose only replica is in this state. */
function readFailure(state: 'lost' | 'corrupt'): StoreError {
  const candidates = [{ target: { node: 's1' } as never, state }]
  return lostError({ id: 1, length: 1, root: new Uint8Array(8) }, { candidates }, false, undefined, new Map())
}

describe('a volume in an outage', () => {
  it('waits for nodes that are down, for ten minutes, but not for corrupt replicas', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      await store(volume, 0, 2000, 1)
      const open = port.open.bind(port)
      const failWith = (error: StoreError): void => void (port.open = () => Promise.reject(error))
      const timeToFail = async (): Promise<number> => {
        const startMs = rig.world.nowMs
        expect(await codeOf(volume.read(0, 10))).to.equal('DATA_LOST')
        return rig.world.nowMs - startMs
      }
      failWith(readFailure('corrupt'))
      expect(await timeToFail()).to.be.below(1000)
      failWith(readFailure('lost'))
      expect(await timeToFail()).to.be.within(600_000, 610_000)
      const read = volume.read(0, 10)
      await rig.sleep(60_000)
      port.open = open
      expect(runsOf(await read)).to.deep.equal(['0+10=1'])
    }))

  it('is not deleted because its write-through client could not send heartbeats', () =>
    simulate(async (rig) => {
      const user = await rig.start({ mode: 'write-through' })
      const { volumes, port } = rig.client()
      let records = 0
      port.delayMs = () => (++records === 3 ? 10_000 : 0)
      user.port.isDown = true
      const deletion = failureOf(volumes.delete('v'))
      await rig.sleep(10_400)
      user.port.isDown = false
      expect((await deletion).details.reason).to.equal('attached')
    }))

  it('stays free when an attach is cancelled after its commit', () =>
    simulate(async (rig) => {
      const { volumes, port } = rig.client()
      await volumes.create('v', { size: 100 })
      port.fate = () => {
        port.fate = () => 'done'
        return 'lost-reply'
      }
      expect(await codeOf(volumes.open('v'))).to.equal('TIMEOUT')
      expect((await volumes.info('v')).attachment).to.equal(null)
    }))
})

describe('a volume in trouble', () => {
  it('cannot be cloned with a missing layer, which would read as zeros', () =>
    simulate(async (rig) => {
      const { volume, volumes } = await rig.start()
      await store(volume, 0, 2000, 1)
      await volume.close()
      for (const { key } of rig.store.list('v/data/')) rig.store.objects.delete(key)
      expect(await codeOf(volumes.clone('v', 'w'))).to.equal('CORRUPT')
      expect(rig.store.list('w/')).to.deep.equal([])
    }))

  it('leaves room in the write buffer for other volumes', () =>
    simulate(async (rig) => {
      const { volume, volumes, port } = await rig.start()
      await volumes.create('w', { size: 4096 })
      const other = await volumes.open('w')
      port.fate = ([change]) => {
        if (change?.key.startsWith('v/data/') === true) throw new StoreError('PERMISSION_DENIED', 'revoked')
        return 'done'
      }
      const fill = async (): Promise<void> => {
        for (let count = 0; count < 100; count++) await volume.write((count % 4) * tiny.regionBytes, filled(500, 1))
      }
      expect(await codeOf(fill())).to.equal('PERMISSION_DENIED')
      for (let count = 0; count < 10; count++) await store(other, 0, 2000, 2)
      expect(runsOf(await rig.stored('w'))).to.deep.equal(['0+2000=2'])
    }))
})

describe('the map of a fragmented volume', () => {
  it('ends soon after the first extent, however long the range is', () =>
    simulate(async (rig) => {
      const MiB = 1024 * 1024
      const { volumes } = rig.client({ regionBytes: 1024 * MiB, spillBytes: MiB, memoryBytes: 8 * MiB })
      await volumes.create('v', { size: 1024 * MiB })
      const volume = await volumes.open('v')
      for (let at = 100; at < 1000; at++) await volume.write(at * MiB, filled(1, 1))
      expect((await volume.extents(0, volume.size))[0]).to.deep.equal({ offset: 0, length: 100 * MiB, isData: false })
      expect(await volume.extents(100 * MiB, 900 * MiB)).to.have.length(2)
    }))
})

describe('a volume with writes in many regions', () => {
  it('stores their layers in few commits', () =>
    simulate(async (rig) => {
      const { volumes, port } = rig.client({ regionBytes: 16, memoryBytes: 1 << 20 })
      const content = Uint8Array.from({ length: 200 * 16 }, (_, at) => 1 + (at % 251))
      let commits = 0
      port.fate = () => {
        commits++
        return 'done'
      }
      await volumes.create('v', { size: content.length, fill: (volume) => volume.write(0, content) })
      expect(commits).to.be.below(25)
      expect(await rig.stored()).to.deep.equal(content)
    }))
})
