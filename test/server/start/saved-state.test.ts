/** The saved state of a server survives damage to either of its files. */

import { expect } from 'chai'
import { SavedState, stateFileNames } from '../../../src/server/start/saved-state.ts'

describe('the saved state of a server', () => {
  const saved = { options: { single: 'on', disk: ['/a'], port: 7400 }, disks: { '/a': 's1' }, buckets: ['photos'] }
  const files = new Map<string, Uint8Array | undefined>()
  const open = (): Promise<SavedState> =>
    SavedState.open(
      { read: async (name) => files.get(name), write: async (name, bytes) => void files.set(name, bytes) },
      '/data',
      Object.keys(saved.options),
    )
  const put = (content: object): unknown => files.set('server.json', Buffer.from(JSON.stringify(content)))

  beforeEach(async () => {
    files.clear()
    await (await open()).update(saved)
  })

  for (const name of stateFileNames) {
    it(`rebuilds ${name} if it is missing, empty, or has any one bit flipped`, async () => {
      const intact = files.get(name)!
      const flipped = Array.from({ length: intact.length * 8 }, (_, bit) =>
        intact.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte)),
      )
      for (const damaged of [undefined, new Uint8Array(), ...flipped]) {
        files.set(name, damaged)
        const state = await open()
        expect(state.current).to.eql(saved)
        await state.update({})
        expect(Buffer.compare(files.get(name)!, intact)).to.equal(0)
      }
    })
  }

  it('believes a file that 0.4.0 has changed, although that kept the old checksum', async () => {
    const { format, ...kept } = JSON.parse(Buffer.from(files.get('server.json')!).toString()) as Record<string, unknown>
    expect(format).to.equal(1)
    put({ format, ...kept, buckets: ['more'] })
    expect((await open()).current).to.eql({ ...saved, buckets: ['more'] })
  })

  it('does not take a damaged option name of 0.4.0 for an option that was not given', async () => {
    files.clear()
    put({ format: 1, ...saved, options: { singld: 'on' } })
    expect((await open()).exists).to.equal(false)
  })

  it('refuses a newer format', async () => {
    put({ format: 2 })
    expect(await open().catch((error: Error) => error.message)).to.include('use a newer Holdfast')
  })
})
