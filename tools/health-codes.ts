/**
 * `node dist/tools/health-codes.js`: writes docs/operating/health-codes.md from the table in src/model/health-codes.ts. A test
 * compares the two.
 */

import { writeFileSync } from 'node:fs'
import { healthCodes } from '../src/model/health-codes.ts'

export const healthCodesPage = 'docs/operating/health-codes.md'

/** The page as it should be. */
export function writeHealthCodes(): string {
  const lines = [
    '# Health codes',
    '',
    'Each line that `holdfast status` marks with `!`, or with `i` for a notice, begins with one of these. `holdfast doctor` says the same for the cluster that you have.',
    'This page is written from `src/model/health-codes.ts`: change it there.',
  ]
  for (const [code, { meaning, check, act, verify, undo, page }] of Object.entries(healthCodes)) {
    lines.push('', `## ${code}`, '', meaning, '', `- **Check** ${check}`, `- **Act** ${act}`)
    lines.push(`- **Verify** ${verify}`, `- **Undo** ${undo}`, `- **More** [${page}](${page})`)
  }
  return `${lines.join('\n')}\n`
}

if (process.argv[1]?.endsWith('health-codes.js') === true) writeFileSync(healthCodesPage, writeHealthCodes())
