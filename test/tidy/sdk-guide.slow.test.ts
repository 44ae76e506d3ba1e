/** The TypeScript examples of docs/reference/sdk.md compile, as one program, against the SDK's built declarations. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { runCommand } from '../support/processes.ts'

describe('docs/reference/sdk.md', () => {
  it('has examples that type-check', async () => {
    const guide = await readFile('docs/reference/sdk.md', 'utf8')
    const examples = [...guide.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, example]) => example)
    expect(examples).to.not.be.empty
    const compilerOptions = {
      noEmit: true,
      strict: true,
      skipLibCheck: true,
      module: 'nodenext',
      target: 'es2023',
      types: ['node'],
      typeRoots: [resolve('node_modules/@types')],
      paths: { holdfast: [resolve('dist/src/main/index.d.ts')] },
    }
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-guide-'))
    try {
      await writeFile(join(directory, 'examples.mts'), examples.join('\n'))
      await writeFile(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
      const compiled = await runCommand('node_modules/.bin/tsc', ['-p', directory])
      expect(compiled.code, compiled.output).to.equal(0)
    } finally {
      await rm(directory, { recursive: true })
    }
  })
})
