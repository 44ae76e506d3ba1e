/** When `npm start` builds. tools/build.sh runs in a small checkout, with scripts in place of the build tools. */

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'

const checkout = `
mkdir -p src/main/launch src/web src/wire/gen proto tools node_modules dist/src/main dist/bundle path
touch src/a.ts src/b.ts src/web/bundle.sh src/wire/gen/holdfast.js src/wire/gen/holdfast.d.ts dist/src/main/cli.js
touch src/main/launch/node-version.ts package.json package-lock.json tsconfig.json node_modules/.package-lock.json
echo 'touch src/wire/gen/holdfast.js' >path/npm
echo 'echo built; touch dist/.tsbuildinfo; eval "$DURING"' >path/tsc
echo 'touch dist/bundle/launch.cjs' >path/node
chmod +x path/*`

/** Returns when a new file's time is later than that of the files so far. */
const tick = 'touch before; until touch after && [ -n "$(find after -newer before)" ]; do :; done'

describe('the build of npm start', () => {
  let cwd = ''

  function shell(script: string, DURING = ''): string {
    const env = { PATH: `${cwd}/path:${process.env['PATH']}`, DURING }
    return spawnSync('sh', ['-c', script, resolve('tools/build.sh')], { cwd, env, encoding: 'utf8' }).stdout
  }
  const builds = (during = ''): boolean => shell('sh "$0" --if-changed', during) === 'built\n'

  beforeEach(() => {
    cwd = mkdtempSync(join(tmpdir(), 'holdfast-build-'))
    shell(checkout)
  })

  afterEach(() => rmSync(cwd, { recursive: true }))

  it('runs once after each change, also of a file with an old modification time', () => {
    const changes = [
      'true',
      'touch -t 200001010000 src/a.ts',
      'rm src/b.ts',
      'touch dist/.tsbuildinfo',
      'rm dist/bundle/*',
    ]
    for (const change of changes) {
      shell(`${tick}; ${change}`)
      expect([builds(), builds()], change).to.deep.equal([true, false])
    }
  })

  it('runs again after it failed, or after a source changed while it ran', () => {
    expect([builds('exit 1'), builds(`${tick}; touch src/a.ts`), builds(), builds()]).to.deep.equal([
      true,
      true,
      true,
      false,
    ])
  })
})
