/** `holdfast undo` and `ls --deleted`. */

import { expect } from 'chai'
import { runHoldfast } from '../../support/command-line.ts'
import { contents } from '../../sdk/rewind/kit.ts'
import type { Terminal } from '../lost-replies/terminal.ts'
import { onCluster, userWith } from './kit.ts'

const tree = ['2025/a', '2025/b', '2026/a', '2026/deep/b', 'top']
const good = Object.fromEntries(tree.map((key) => [key, 'good']))

async function write(t: Terminal, text: string, keys: readonly string[]): Promise<void> {
  await Promise.all(keys.map((key) => t.near.admin.put('photos', key, text)))
}

/** The tree, and then an overwrite of 2025 and a delete of 2026. */
const withMistakes = (run: (t: Terminal) => Promise<void>, setUp = 'defaults set --undo 7d', version?: number) =>
  onCluster(
    async (t) => {
      await t.show(setUp)
      await write(t, 'good', tree)
      await write(t, 'bad', tree.slice(0, 2))
      await t.near.sleep(3000)
      await t.show('rm -r photos/2026')
      await run(t)
    },
    version === undefined ? {} : { version },
  )

const stored = (t: Terminal, bucket = 'photos') => contents(t.near.admin, bucket)
const printed = (output: string, after: string): string => new RegExp(`${after}: holdfast (.*)`).exec(output)![1]!
const idOf = (list: string, text: string): string => new RegExp(`^(\\w{8}) .* ${text}`, 'm').exec(list)![1]!

describe('holdfast undo', () => {
  for (const [history, setUp, version] of [
    ['undo', undefined, undefined],
    ['undo at cluster version 6', undefined, 6],
    ['versioning', 'bucket versioning photos on', undefined],
  ] as const) {
    it(
      `lists the bursts of a new bucket, and undoes the chosen one by ${history}`,
      withMistakes(
        async (t) => {
          const list = await t.show('undo photos')
          expect(list).to.match(/ 2 deleted .* photos\/2026\/\n.* 2 overwritten .* photos\/2025\/\n/)
          const plan = await t.show(printed(list, 'add its id'), { code: 4, says: /2 objects to restore/ })
          expect(await stored(t)).to.not.have.property('2026/a')
          await t.show(printed(plan, 'to do it'), { says: /2 objects restored.*\nnot chosen: 1 other burst/ })
          expect(await stored(t)).to.eql({ ...good, '2025/a': 'bad', '2025/b': 'bad' })
          await t.show(`undo photos ${idOf(list, '2 overwritten')} --yes`)
          expect(await stored(t)).to.eql(good)
          expect(await t.show('undo photos')).to.match(/copied back\n.* undone\n.* undone\n/)
          expect(await t.show('ls -r --deleted photos')).to.equal('')
        },
        setUp,
        version,
      ),
    )
  }

  it(
    'can be repeated by a script without redoing the mistake, and can be taken back',
    withMistakes(async (t) => {
      await t.show('undo photos --yes', { code: 4, says: /several bursts/ })
      const result: unknown = JSON.parse(await t.change('undo photos/2025 --last --yes --json'))
      expect(result).to.nested.include({ isComplete: true, 'totals.restore': 2, 'keys[1].key': '2025/b' })
      await t.show('undo photos/2025 --last --yes', { says: /0 objects restored .*, 2 unchanged/ })
      expect(await stored(t)).to.include({ '2025/a': 'good' })
      await t.show(`undo photos ${idOf(await t.show('undo photos'), 'older versions')} --yes`)
      expect(await stored(t)).to.include({ '2025/a': 'bad' })
    }),
  )

  it(
    'does not take an upload of old content for its own work',
    withMistakes(async (t) => {
      await t.near.sleep(15_000)
      await write(t, 'good', ['2025/a'])
      await t.show('undo photos --last --yes')
      expect(await stored(t)).to.include({ '2025/a': 'bad' })
    }),
  )

  it(
    'names a copy of an older version, which looks like its own work',
    withMistakes(async (t) => {
      for (const line of ['cp photos/top photos/doc', 'cp photos/2025/a photos/doc', 'cp photos/top photos/doc'])
        await t.show(line)
      const result = await t.show('undo photos/doc --yes', { says: /1 unchanged/ })
      await t.show(`${printed(result, 'to undo that')} --yes`)
      expect(await stored(t)).to.include({ doc: 'bad' })
    }),
  )

  it(
    'offers both a key and a folder of one name',
    withMistakes(async (t) => {
      for (const text of ['a', 'b']) await write(t, text, ['2026'])
      expect(await t.show('undo photos/2026')).to.match(
        /1 overwritten .* photos\/2026\n.* 2 deleted .* photos\/2026\/\n/,
      )
      await t.show('undo photos/2026 --yes', { code: 4, says: /several bursts/ })
      await t.show('undo photos/2026 --all --yes', { code: 2, says: /slash/ })
    }),
  )

  it(
    'leaves newer content alone, unless its key is named',
    withMistakes(async (t) => {
      await t.near.sleep(100)
      await write(t, 'newer', ['2026/a'])
      await t.show('undo photos --last --yes', {
        code: 4,
        says: /changed +2026\/a .*\n[^]*1 key could not be restored/,
      })
      expect(await stored(t)).to.include({ '2026/a': 'newer', '2026/deep/b': 'good' })
      await t.show('undo photos/2026/a --yes')
      expect(await stored(t)).to.include({ '2026/a': 'good' })
    }),
  )

  it(
    'restores every deleted key with --all, and no overwritten one',
    withMistakes(async (t) => {
      await t.near.sleep(15_000)
      await t.show('rm photos/top')
      await t.show('undo photos --all --dry-run', { says: /3 objects to restore/ })
      await t.show('undo photos --all --yes')
      expect(await stored(t)).to.eql({ ...good, '2025/a': 'bad', '2025/b': 'bad' })
      await t.show('undo photos --all --yes', { code: 3 })
    }),
  )

  it(
    'brings a removed bucket back, also beside a new one of its name',
    withMistakes(async (t) => {
      await t.near.sleep(15_000)
      await t.show('rm -r photos --yes')
      await t.show('rb photos')
      await t.show('ls --deleted', { says: /photos .*\n[^]*holdfast undo BUCKET/ })
      expect(await t.show('ls --deleted photos')).to.match(/2025\/\n.*2026\/\n.* deleted +top\n/)
      await t.show('mb photos')
      await t.show('undo photos --last --yes', { code: 4, says: /--into NAME/ })
      await t.show('undo photos --all --into photos-old --yes')
      expect(await stored(t, 'photos-old')).to.eql({ ...good, '2025/a': 'bad', '2025/b': 'bad' })
      await t.show('rb photos')
      const first = await t.show('undo photos --last --yes', { says: /3 objects restored/ })
      await t.show(printed(first, 'if interrupted'), { says: /3 unchanged/ })
      await t.show(`undo photos ${idOf(await t.show('undo photos'), '2 deleted')} --yes`)
      expect(Object.keys(await stored(t))).to.eql(tree)
    }),
  )

  it(
    'asks on a terminal, and changes nothing without a yes',
    withMistakes(async (t) => {
      const answer = async (...answers: (string | undefined)[]): Promise<number> => {
        const surroundings = { connect: async () => t.connect(t.near, {}), prompt: async () => answers.shift() }
        return (await runHoldfast(['undo', 'photos'], surroundings)).code
      }
      expect([await answer('q'), await answer(), await answer('', ''), await answer('12345678')]).to.eql([0, 0, 4, 3])
      expect(await stored(t)).to.not.have.property('2026/a')
      expect(await answer('', 'y')).to.equal(0)
      expect(await stored(t)).to.include({ '2026/a': 'good', '2025/a': 'bad' })
    }),
  )

  it(
    'explains a wrong choice, and shows nothing without the right',
    withMistakes(async (t) => {
      await t.show('undo photos 30d', { code: 2, says: /holdfast bucket undo/ })
      await t.show('undo photos --at 2h', { code: 2, says: /holdfast revert/ })
      await t.show('undo --last --yes', { code: 2 })
      await t.show('undo photos 12345678 --yes', { code: 3, says: /list them again/ })
      await t.show('undo photos/none --last --yes', { code: 3, says: /nothing was deleted/ })
      await t.show('undo fotos', { code: 3 })
      await t.show('undo photos --into other', { code: 2, says: /for a removed bucket/ })
      const as = await userWith(t, 'app', 's3:*')
      for (const line of ['undo photos', 'ls --deleted photos'])
        await t.show(line, { as, code: 4, says: /holdfast:Undo/ })
    }),
  )
})

describe('ls --deleted', () => {
  it(
    'lists what is kept, and no folder that has nothing to bring back',
    withMistakes(async (t) => {
      const names = async (line: string): Promise<string[]> =>
        JSON.parse(await t.show(`ls --deleted --json ${line}`)).map(({ kind, key }: never) => [kind, key].join(' '))
      expect(await names('photos')).to.eql(['prefix 2025/', 'prefix 2026/'])
      expect(await names('photos/2026/')).to.eql(['deleted 2026/a', 'prefix 2026/deep/'])
      expect(await names('photos -r --include */a')).to.eql(['overwritten 2025/a', 'deleted 2026/a'])
      await t.show('undo photos/2026 --yes')
      expect(await names('photos')).to.eql(['prefix 2025/'])
    }),
  )
})
