/** Quotes text for the commands that etclite prints, and that a user pastes into a POSIX shell. */

export const shellQuote = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** zsh expands a word that starts with "=". */
const plainWord = /^(?!=)[\w./:,@=-]+$/;

/** Like `shellQuote`, but leaves a word that needs no quotes as it is. */
export const shellWord = (text: string): string => (plainWord.test(text) ? text : shellQuote(text));
