/** The code of the README, for the tests that run it. */

import { readFileSync } from 'node:fs'

/** The code blocks of a page in one language, without their comments. */
export function blocksOf(path: string, language = 'sh'): string[] {
  const found = readFileSync(path, 'utf8').matchAll(new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\``, 'gm'))
  return [...found].map(([, code = '']) => code.replace(/ +(#|\/\/) .*/g, ''))
}
