//! Responses that describe mailboxes.

use super::*;

/// RFC 4314 §3.
#[test]
fn rights() {
    let names = NameEncoding::ModifiedUtf7;
    let entries = [("Fred", "rwipslxetad"), ("Chris", "lrswi"), ("-Fred", "")];
    check(
        |out| acl(out, "INBOX/Drafts", &entries, names),
        r#"* ACL INBOX/Drafts Fred rwipslxetad Chris lrswi -Fred """#,
    );
    check(
        |out| list_rights(out, "~/Mail/saved", "smith", "la", &["r", "swicdkxte"], names),
        "* LISTRIGHTS ~/Mail/saved smith la r swicdkxte",
    );
    check(|out| my_rights(out, "INBOX", "rwiptsldaex", names), "* MYRIGHTS INBOX rwiptsldaex");
}

#[test]
fn listings() {
    let response = ListResponse {
        form: ListForm::List,
        attributes: &[ListAttribute::HasNoChildren, ListAttribute::SpecialUse(SpecialUse::Sent)],
        name: "Gesendete Entwürfe",
        child_info: &[],
        old_name: None,
        delimiter: '/',
    };
    check(
        |out| response.encode(out, NameEncoding::ModifiedUtf7),
        r#"* LIST (\HasNoChildren \Sent) "/" "Gesendete Entw&APw-rfe""#,
    );
    check(
        |out| response.encode(out, NameEncoding::Utf8),
        r#"* LIST (\HasNoChildren \Sent) "/" "Gesendete Entwürfe""#,
    );
    let extended = ListResponse {
        attributes: &[],
        name: "Foo",
        child_info: &[ChildInfo::Subscribed],
        old_name: Some("Bar"),
        ..response
    };
    check(
        |out| extended.encode(out, NameEncoding::ModifiedUtf7),
        r#"* LIST () "/" Foo ("CHILDINFO" ("SUBSCRIBED") "OLDNAME" (Bar))"#,
    );
    let root = ListResponse { form: ListForm::Lsub, name: "", child_info: &[], old_name: None, ..extended };
    check(|out| root.encode(out, NameEncoding::ModifiedUtf7), r#"* LSUB () "/" """#);
}

#[test]
fn a_name_never_ends_a_line() {
    let response = ListResponse {
        form: ListForm::List,
        attributes: &[],
        name: "a\r\nb",
        child_info: &[],
        old_name: None,
        delimiter: '/',
    };
    check(|out| response.encode(out, NameEncoding::ModifiedUtf7), r#"* LIST () "/" a&AA0ACg-b"#);
    check(|out| response.encode(out, NameEncoding::Utf8), "* LIST () \"/\" {4}\r\na\r\nb");
}

#[test]
fn namespaces() {
    let response = NamespaceResponse {
        personal: &[NamespaceRoot { prefix: "" }],
        other_users: &[NamespaceRoot { prefix: "Other Users/" }],
        shared: &[],
        delimiter: '/',
    };
    check(
        |out| response.encode(out, NameEncoding::ModifiedUtf7, |_| None),
        r#"* NAMESPACE (("" "/")) (("Other Users/" "/")) NIL"#,
    );
    // RFC 5255 §3.4.
    let translate = |prefix: &str| (prefix == "Other Users/").then_some(Cow::Borrowed("Andere Benützer/"));
    check(
        |out| response.encode(out, NameEncoding::ModifiedUtf7, translate),
        r#"* NAMESPACE (("" "/")) (("Other Users/" "/" "TRANSLATION" ("Andere Ben&APw-tzer/"))) NIL"#,
    );
}

#[test]
fn status_of_a_mailbox() {
    let mailbox = MailboxName::new("blurdybloop").expect("name");
    let values = [
        StatusValue::Messages(231),
        StatusValue::UidNext(Uid(nz(44292))),
        StatusValue::MailboxId("F1"),
        StatusValue::AppendLimit(None),
        StatusValue::Size(8),
    ];
    let response = StatusResponse { mailbox: &mailbox, values: &values };
    check(
        |out| response.encode(out, NameEncoding::ModifiedUtf7),
        "* STATUS blurdybloop (MESSAGES 231 UIDNEXT 44292 MAILBOXID (F1) APPENDLIMIT NIL SIZE 8)",
    );
}

/// RFC 5464 §4.4.1.
#[test]
fn metadata_of_mailboxes_and_of_the_server() {
    let names = NameEncoding::ModifiedUtf7;
    check(
        |out| metadata(out, "", &[("/shared/comment", Some(b"My comment"))], names),
        r#"* METADATA "" (/shared/comment "My comment")"#,
    );
    let values: [(&str, Option<&[u8]>); 3] =
        [("/private/comment", None), ("/private/a b", Some(b"x\0")), ("/shared/comment", Some(b"a\r\nb"))];
    check(
        |out| metadata(out, "Entw\u{fc}rfe", &values, names),
        "* METADATA Entw&APw-rfe (/private/comment NIL \"/private/a b\" ~{2}\r\nx\0 \
         /shared/comment {4}\r\na\r\nb)",
    );
    // RFC 5464 §4.4.2.
    check(|out| changed_metadata(out, "", &["/shared/comment"], names), r#"* METADATA "" /shared/comment"#);
    check(
        |out| changed_metadata(out, "INBOX", &["/shared/comment", "/private/a b"], names),
        r#"* METADATA INBOX /shared/comment "/private/a b""#,
    );
}

#[test]
fn quotas() {
    let usage = QuotaUsage { resource: QuotaResource::Storage, used: 10, limit: 512 };
    check(|out| quota(out, "", &[usage]), r#"* QUOTA "" (STORAGE 10 512)"#); // RFC 9208 §4.1.1
    let inbox = MailboxName::inbox();
    check(|out| quota_root(out, &inbox, &[""], NameEncoding::ModifiedUtf7), r#"* QUOTAROOT INBOX """#);
}
