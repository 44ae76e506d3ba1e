/** Finds the commands and flags that source strings, Markdown pages and deployment files tell people to type. */

import { lineAt, literalsOf, type SourceFile } from '../../../tools/tidy/source.ts'

/** Stands for text that is known only at run time, or that the author left out. It is at least one word. */
export const hole = '…'

export interface Mention {
  /** `path:line` */
  readonly place: string
  /** The arguments after `holdfast`, or one flag that is named without its command. */
  readonly words: readonly string[]
  /**
   * `line`: meant to be typed, so nothing may be missing. `span`: either a command's bare name or a whole line. `name`:
   * without "holdfast", or with an open end, so it may leave out its arguments. `flag`: a flag alone.
   */
  readonly kind: 'line' | 'span' | 'name' | 'flag'
}

type Found = Omit<Mention, 'place'> & { readonly at: number }

/** True if these words start with a command of the CLI, and not with an ordinary word that is also one. */
export type IsCommand = (words: readonly string[]) => boolean

/** Splits a command as a shell does, up to the first operator or comment. Substitutions become holes. */
export function wordsOf(command: string): string[] {
  const plain = command
    .replace(/\\\n|(?<=[a-z])(?=\{\{)/g, ' ')
    .replace(/\{\{.*?\}\}|\$\([^()]*\)|\$\{[^{}]*\}|\$+[\w@]+|\.\.\./g, hole)
    .replace(/<[a-z][^<> ]*>|\[[a-z][^\] ]*\]/gi, 'VALUE')
    .replace(/\[(-[^\]]*)\]/g, '$1')
  const words: string[] = []
  for (const [word] of plain.matchAll(/\d?[<>]|[\n|;&)]|(?:'[^']*'|"[^"]*"|\\.|[^\s|;&<>)])+/g)) {
    if (/^(\d?[<>]|[\n|;&)#])/.test(word)) break
    // A last quote without a partner closes the argument that holds this command, such as a hook.
    words.push(word.replace(/'([^']*)'|"([^"]*)"|'$/g, '$1$2'))
  }
  return words
}

/** `holdfast` where a shell would run it. In `chown holdfast DIR` it is the name of a user. */
const commandStart =
  /(?:^|[|;&(=]|(?<=\s)(?:sudo(?: -u \w+)?|env|exec|npx|then|do|if|until|while|!|--|\*|\$|\w+=\S*|(?:exec|run)(?: -\S+)* [^\s"]+))[ \t]*(?:\S*bin\/)?holdfast +/gm

function commandsInScript(script: string, offset: number): Found[] {
  return [...` ${script}`.matchAll(commandStart)].map(({ 0: start, index }) => ({
    at: offset + index + start.length - 1,
    words: wordsOf(script.slice(index + start.length - 1)),
    kind: 'line',
  }))
}

function flagsIn(text: string, offset: number): Found[] {
  const flags = text.matchAll(/(?<![\w\-/#]|var\()--[a-z][a-z\d]*(?:-[a-z\d]+)*(?![\w\-…*]|: ?#)/g)
  return [...flags].map(({ 0: flag, index }) => ({ at: offset + index, words: [flag], kind: 'flag' }))
}

/** Whether the text before a quoted command tells the reader to type it. */
type Advises = (before: string) => boolean

/** A page mostly describes commands. */
const pageAdvises: Advises = (before) => /\b([Rr]un|[Tt]ype):?\s\[?$/.test(before)
/** A message mostly advises them. It only refers to one in phrases such as "a file of" and "created by". */
const messageAdvises: Advises = (before) => !/\b(of|by|[Ff]or|to|[Aa]fter|that|saved with) $/.test(before)

/** The commands in quotes or backquotes, and the flags outside of them. A quoted command of another program is skipped. */
function mentionsInProse(text: string, offset: number, isCommand: IsCommand, advises: Advises): Found[] {
  const found: Found[] = []
  const rest = text.replace(/`([^`]+)`|(?<!\w)["“]([^"”]+)["”]|(?<!\w)'(holdfast [^']+)'/g, (all, ...groups) => {
    const [a, b, c, index] = groups as [string?, string?, string?, number?]
    const span = (a ?? b ?? c ?? '').replaceAll('\n', ' ').replaceAll('\\|', '|')
    const at = offset + (index ?? 0)
    const words = wordsOf(span)
    const commands = commandsInScript(span, at)
    const kind = span.includes('...') ? 'name' : advises(text.slice(0, index)) ? 'line' : 'span'
    if (commands.length > 0) found.push(...commands.map((one): Found => ({ ...one, kind })))
    else if (isCommand(words) && !span.startsWith('node --'))
      found.push({ at, words, kind: words.length > 3 && pageAdvises(text.slice(0, index)) ? kind : 'name' })
    else if (!/^(\w+=\S* )*[a-z./][^\s:]* /.test(span) || /^\w+=--/.test(span)) return all
    return ' '.repeat(all.length)
  })
  return [...found, ...flagsIn(rest, offset)]
}

/** A message or a help text. A command without quotes ends with its line or its sentence, and may be followed by prose. */
function mentionsInMessage(text: string, isCommand: IsCommand): Found[] {
  const unquoted = text.matchAll(/(?<=^|\s|\()holdfast +((?:\\\n|[^\n])*?)(?=[.,:;] |\.?['"]?$| \(|   |\)\.?$)/gm)
  const commands = [...unquoted]
    .map(({ 1: command = '', index: at }): Found => ({ at, words: [...wordsOf(command), hole], kind: 'name' }))
    .filter(({ words }) => isCommand([...words, '--']) || words.some((one) => one.startsWith('--')))
  return [...commands, ...mentionsInProse(text, 0, isCommand, messageAdvises)]
}

function mentionsInSource(source: string, isCommand: IsCommand): Found[] {
  const fill = (code: string): string => (/^(holdfast|typedCommand\(\))$/.test(code) ? 'holdfast' : hole)
  const arrays = [...source.matchAll(/\[\s*'holdfast',((?:[^[\]]|\[\w*\])*)\]/g)]
  const literals: { at: number; end: number; text: string }[] = []
  for (const literal of literalsOf(source, fill)) {
    if (arrays.some(({ 0: array, index }) => literal.at > index && literal.at < index + array.length)) continue
    const text = literal.text.replace(/\\([^])/g, (_, char: string) => (char === 'n' ? '\n' : char))
    const left = literals.findLast(({ end }) => end <= literal.at)
    const isJoined = left !== undefined && /^\s*\+\s*$/.test(source.slice(left.end, literal.at))
    if (isJoined) Object.assign(left, { end: literal.end, text: left.text + text })
    else literals.push({ ...literal, text })
  }
  const examples = [...source.matchAll(/\bexamples\((?:\s*(['"`])(?:\\.|(?!\1)[^\\])*\1,?)+/g)]
  const inStrings = literals.flatMap(({ at, text }) => {
    const isExample = examples.some(({ 0: call, index }) => at > index && at < index + call.length)
    return (isExample ? commandsInScript(text, 0) : mentionsInMessage(text, isCommand)).map((one) => ({ ...one, at }))
  })
  const inArrays = arrays.map(({ 1: list = '', index: at }): Found => {
    const items = list.split(',').filter((item) => item.trim() !== '')
    return { at, words: items.map((item) => /^\s*'(.*)'\s*$/.exec(item)?.[1] ?? hole), kind: 'line' }
  })
  const inElements = [...source.matchAll(/<code>([^<]*)<\/code>|“(.*?)”/g)].flatMap(({ 1: code, 2: quoted, index }) =>
    mentionsInProse(`\`${(code ?? quoted ?? '').replace(/\{[^{}]*\}/g, hole)}\``, index, isCommand, pageAdvises),
  )
  return [...inStrings, ...inArrays, ...inElements]
}

function mentionsInMarkdown(page: string, isCommand: IsCommand): Found[] {
  const found: Found[] = []
  const prose = page.replace(/^ *```(\w*)\n([^]*?)^ *```/gm, (all, language: string, code: string, at: number) => {
    const isScript = ['', 'sh', 'bash', 'console', 'ini'].includes(language)
    const find = language === 'text' ? mentionsInMessage : mentionsInDeployment
    const inBlock = isScript ? commandsInScript(code, 0) : find(code, isCommand)
    found.push(...inBlock.map((one) => ({ ...one, at: at + all.indexOf('\n') + 1 + one.at })))
    return ' '.repeat(all.length)
  })
  const paragraphs = [...prose.matchAll(/(?:.+\n?)+/g)]
  return [...found, ...paragraphs.flatMap(({ 0: text, index }) => mentionsInProse(text, index, isCommand, pageAdvises))]
}

/** Scripts, units, rules and templates. Their flags alone are not judged, because most belong to other programs. */
function mentionsInDeployment(text: string, isCommand: IsCommand): Found[] {
  const quoted = [...text.matchAll(/.+/g)].flatMap(({ 0: line, index }) => {
    // Only the inner quotes of a string that holds escaped ones enclose a command.
    const value = line.includes('\\"') ? line.replace(/\\?"/g, (quote) => (quote === '"' ? ' ' : '"')) : line
    return mentionsInMessage(value, isCommand).flatMap((one) => (one.kind === 'flag' ? [] : [{ ...one, at: index }]))
  })
  return [...commandsInScript(text, 0), ...quoted]
}

export function mentionsOf({ path, text }: SourceFile, isCommand: IsCommand): Mention[] {
  const find = /\.tsx?$/.test(path)
    ? mentionsInSource
    : path.endsWith('.md')
      ? mentionsInMarkdown
      : mentionsInDeployment
  return find(text, isCommand).map(({ at, words, kind }) => ({ place: `${path}:${lineAt(text, at)}`, words, kind }))
}
