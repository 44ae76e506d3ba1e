/** The manual's install commands in a folder with several packages. apt only simulates, on an empty state of its own. */

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { expect } from 'chai'
import { put } from '../../tools/package/files.ts'
import { isInstalled, requires } from '../support/requires.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const fields = (version: string, architecture: string): string =>
  `Package: holdfast\nVersion: ${version}\nArchitecture: ${architecture}\nMaintainer: a <a@test.invalid>\nDescription: a\n`

function documentedCommands(): string[] {
  const pages = readdirSync('docs', { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.md'))
  const text = pages.map((name) => readFileSync(`docs/${name}`, 'utf8')).join('\n')
  return [...new Set(text.match(/(?<=sudo )apt (re)?install \.\/holdfast_[^`#\n]*\*[^`#\n]*/g))]
}

requires({ apt: isInstalled('apt') }).describe('the documented install', () => {
  const at = temporaryDirectory()

  it('takes the newest package for the machine, also at an upgrade', () => {
    for (const name of ['0.9.0_amd64', '0.10.0_amd64', '0.10.0+1_amd64', '0.11.0_arm64']) {
      put(at('root/DEBIAN/control'), fields(...(name.split('_') as [string, string])))
      execFileSync('dpkg-deb', ['-Znone', '--build', at('root'), at(`holdfast_${name}.deb`)])
    }
    const settings = [`Dir "${at()}"`, `Dir::State::status "${at('status')}"`, 'APT::Get::Simulate "true"']
    put(at('apt.conf'), [...settings, 'APT::Architecture "amd64"', ''].join(';\n'))
    const options = {
      cwd: at(),
      env: { PATH: process.env['PATH'], APT_CONFIG: at('apt.conf') },
      stdio: 'pipe',
    } as const
    const commands = documentedCommands()
    expect(commands).not.to.deep.equal([])
    for (const status of ['', `${fields('0.9.0', 'amd64')}Status: install ok installed\n`]) {
      put(at('status'), status)
      for (const command of commands) {
        const plan = execFileSync('sh', ['-c', command], options).toString()
        expect(/^Inst holdfast .*?\((\S+)/m.exec(plan)?.[1], command).to.equal('0.10.0+1')
      }
    }
  })
})
