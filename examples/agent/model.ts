import { setTimeout as sleep } from 'node:timers/promises'

export interface Message {
  role: 'user' | 'assistant'
  content: string
}

/** Yields the answer to the last message in pieces, and stops when `signal` aborts. */
export type Model = (messages: Message[], signal: AbortSignal) => AsyncIterable<string>

/** A stand-in that needs no network: it yields `scriptedAnswer` word by word. */
export const scriptedModel: Model = async function* (messages, signal) {
  for (const word of scriptedAnswer(messages.at(-1)?.content ?? '').split(/(?<= )/)) {
    await sleep(80, undefined, { signal })
    yield word
  }
}

export function scriptedAnswer(question: string): string {
  return `You asked: “${question}”

I am a scripted stand-in for a model, so I cannot answer that. But you can try three things while I write.

Reload this page. Each word is stored before you see it, so the answer goes on where it was.

Kill my node in the dashboard. Another node starts the answer again, and the page drops the first attempt.

Press Stop. I end at once, and no further word is stored.`
}
