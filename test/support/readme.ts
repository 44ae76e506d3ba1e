/** The code of the README, for the tests that run it. */

import { readFileSync } from 'node:fs'

/** The code blocks of the page at `path` in one language, without their comments. */
export function blocksOf(path: string, language = 'sh'): string[] {
  return blocksIn(readFileSync(path, 'utf8'), language)
}

/** The same for a text in Markdown. */
export function blocksIn(text: string, language = 'sh'): string[] {
  const found = text.matchAll(new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\``, 'gm'))
  return [...found].map(([, code = '']) => code.replace(/ +(#|\/\/) .*/g, ''))
}
