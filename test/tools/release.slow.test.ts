/** tools/release.sh in a small repository. Its npm and Node.js record their calls, because the real steps take hours. */

import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { put } from '../../tools/package/files.ts'
import { resultLine } from '../../tools/suite/report.ts'
import type { Result } from '../../tools/suite/run-part.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const line = (name: string, failed: number, skipped: readonly object[] = []): string =>
  resultLine({ part: { name }, seconds: 1, passed: 1, failed, skipped } as Result)

const npm = `#!/bin/sh
echo "$(node --version) $*" >>"$CALLS"
for last; do :; done
case $* in
ci) mkdir node_modules ;;
*'-s package'*) echo deb >"$last/holdfast.deb" ;;
*test:long*) printf '%s\\n' '${line('long/a', 0)}' '${line('long/b', 1)}' '${line('long/c', 0, [{}])}' 'skipped (needs x): c' ;;
esac
case $* in *"$FAILING"*) exit 1 ;; esac`

describe('the release script', () => {
  const at = temporaryDirectory()
  const majors = [20, 22, 24]
  const shell = (script: string): string => execFileSync('sh', ['-ec', script], { cwd: at('repo'), encoding: 'utf8' })
  const commit = (): string => shell('git add .; git -c user.name=t -c user.email=t@test.invalid commit -qm x')

  function release(args: readonly string[], failing = 'nothing'): SpawnSyncReturns<string> & { calls: string } {
    put(at('calls'), '')
    const env = { PATH: `${at('bin')}:${process.env['PATH']}`, CALLS: at('calls'), FAILING: failing }
    const nodes = majors.flatMap((major) => [`--node${major}`, at(`node ${major}`)])
    const ended = spawnSync(at('repo/tools/release.sh'), [...nodes, ...args], { env, encoding: 'utf8' })
    return { ...ended, calls: readFileSync(at('calls'), 'utf8') }
  }

  beforeEach(() => {
    for (const major of majors) {
      const node = `#!/bin/sh\n[ "$1" = --version ] && echo v${major}.0.0 || printf 'long/%s pairs 1 s\\n' a b c`
      put(at(`node ${major}/bin/node`), node, 0o755)
    }
    put(at('bin/npm'), npm, 0o755)
    put(at('bin/id'), '#!/bin/sh\necho 0', 0o755)
    put(at('repo/tools/release.sh'), readFileSync('tools/release.sh'), 0o755)
    put(at('repo/tools/pack-release.sh'), 'echo "$1" >"$2"')
    put(at('repo/package.json'), '{\n  "version": "1.2.3",\n  "private": true\n}')
    put(at('repo/CHANGELOG.md'), '## 1.2.3\n')
    put(at('repo/.gitignore'), '.build\n')
    shell('git init -q -b main')
    commit()
  })

  it('runs every step, then only what has not passed, and starts over for another commit', () => {
    const first = release([], 'test:long')
    expect(first.status, first.stderr).to.equal(1)
    expect(first.calls.match(/^v\d+(?=.*test:full)/gm)).to.deep.equal(['v20', 'v22', 'v24'])
    expect(first.calls).to.include('test:long:all -- long/a long/b long/c\n')
    expect(first.calls.match(/(?<=package -- --arch )\w+/g)).to.deep.equal(['amd64', 'arm64'])
    expect(first.stdout).to.include('long: failed').and.include('soak: passed')
    expect(shell('cd .build/releases/*; sha256sum -c SHA256SUMS').match(/: OK/g)).to.have.length(2)

    const second = release([])
    expect(second.status).to.equal(0)
    expect(second.calls)
      .to.include('test:long:all -- long/b long/c\n')
      .and.not.match(/soak|full|pack/)
    expect(second.stdout).to.include('long: passed\n  skipped (needs x): c')

    put(at('repo/fix'), '')
    commit()
    expect(release(['--list']).stdout)
      .to.include('soak: not run')
      .and.not.include('passed')
  })

  it('fails a step at its first failed command, and gives its files no checksums', () => {
    const { status, stdout } = release(['packages', 'fixture', 'checksums'], '-s package')
    expect(status).to.equal(1)
    expect(stdout).to.match(/packages: failed.*\nfixture: passed\nchecksums: failed.*\nfull-20: not run/)
  })

  it('refuses a mistake before it runs anything', () => {
    const expectRefused = (args: readonly string[], message: string): void => {
      const ended = release(args)
      expect(ended).to.include({ status: 2, calls: '' })
      expect(ended.stderr).to.include(message)
    }
    expectRefused(['publish'], 'unknown argument')
    expectRefused(['--node22', at('node 20')], '--node22 needs')
    put(at('repo/CHANGELOG.md'), '## Unreleased\n')
    expectRefused([], 'not committed')
    commit()
    expectRefused([], 'no section for 1.2.3')
  })
})
