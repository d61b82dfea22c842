/** The value editor, CodeMirror 6. Loaded on demand. */
import { defaultKeymap, history, historyKeymap, isolateHistory } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { yaml } from "@codemirror/lang-yaml";
import { bracketMatching, HighlightStyle, indentOnInput, syntaxHighlighting } from "@codemirror/language";
import { search, searchKeymap } from "@codemirror/search";
import { Compartment, EditorState, type Extension } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { apparentSyntax } from "../decode-value.ts";

/** The colors are the page's custom properties, so the editor follows its theme. */
const theme = EditorView.theme({
  "&": { height: "100%" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.5" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-gutters": { background: "var(--raised)", color: "var(--dim)", border: "0" },
  ".cm-panels": { background: "var(--raised)", color: "var(--text)" },
  ".cm-button, .cm-textfield": {
    background: "var(--card)",
    color: "inherit",
    border: "1px solid var(--line)",
    borderRadius: "5px",
    fontSize: "0.85em",
  },
  ".cm-searchMatch": { background: "var(--soft)", outline: "1px solid var(--accent)" },
});

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--second)" },
  { tag: [tags.comment, tags.meta], color: "var(--dim)" },
]);

/**
 * Handles typing over a selection. Chromium would keep the color of the replaced text in an inline style,
 * which the Content Security Policy blocks and reports.
 */
const replaceSelection = EditorView.domEventHandlers({
  beforeinput(event, view) {
    // Only Chromium has `ShadowRoot.getSelection`. The editor's own selection may not have caught up with it
    // yet.
    const selected = (view.root as Partial<Document>).getSelection?.();
    const range = selected?.rangeCount ? selected.getRangeAt(0) : undefined;
    if (event.inputType !== "insertText" || event.data === null || !range || range.collapsed) return false;
    const from = view.posAtDOM(range.startContainer, range.startOffset);
    const to = view.posAtDOM(range.endContainer, range.endOffset);
    const insert = view.state.toText(event.data);
    const selection = { anchor: from + insert.length };
    view.dispatch({
      changes: { from, to, insert },
      selection,
      userEvent: "input.type",
      scrollIntoView: true,
    });
    return true;
  },
});

const languages = { JSON: json(), YAML: yaml(), text: [] };
const languageOf = (text: string): Extension => languages[apparentSyntax(text) ?? "text"];
/** The syntax is detected from this many characters at the start of the text. */
const detectedCharacters = 4_096;

/**
 * Creates an editor in `host`. Returns functions that read its text, replace it as one undoable edit, focus
 * it and release it.
 */
export function mountEditor(
  host: HTMLElement,
  text: string,
  label: string,
): { read(): string; write(text: string): void; focus(): void; destroy(): void } {
  // In a document, CodeMirror adds a <style> element, which the Content Security Policy blocks. In a shadow
  // root it uses a constructed style sheet, which is allowed.
  const root = host.attachShadow({ mode: "open" });
  const language = new Compartment();
  const followSyntax = EditorState.transactionExtender.of(({ newDoc, startState }) => {
    const wanted = languageOf(newDoc.sliceString(0, detectedCharacters));
    return wanted === language.get(startState) ? null : { effects: language.reconfigure(wanted) };
  });
  const view = new EditorView({
    root,
    parent: root,
    doc: text,
    extensions: [
      [theme, syntaxHighlighting(colors), lineNumbers(), EditorView.lineWrapping, replaceSelection],
      [
        language.of(languageOf(text.slice(0, detectedCharacters))),
        followSyntax,
        bracketMatching(),
        indentOnInput(),
      ],
      // Tab is not bound, so that it moves the focus out of the editor.
      [history(), search({ top: true }), keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap])],
      EditorView.contentAttributes.of({ "aria-label": label }),
    ],
  });
  return {
    read: () => view.state.doc.toString(),
    write: (insert) => {
      view.dispatch({
        changes: { from: 0, to: view.state.doc.length, insert },
        annotations: isolateHistory.of("full"),
      });
      view.focus();
    },
    focus: () => view.focus(),
    destroy: () => view.destroy(),
  };
}
