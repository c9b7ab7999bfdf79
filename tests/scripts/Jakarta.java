// Searches with Jakarta Mail. Words outside Latin-1 are found only if UTF8=ACCEPT is hidden.

import com.sun.mail.imap.IMAPStore;
import jakarta.mail.*;
import jakarta.mail.internet.*;
import jakarta.mail.search.*;
import java.util.*;

public class Jakarta {
    static final String MUELLER = "M\u00fcller";
    static final String PRIVET = "\u041f\u0440\u0438\u0432\u0435\u0442";
    static boolean failed;

    static Message message(Session session, String word) throws Exception {
        MimeMessage message = new MimeMessage(session);
        message.setFrom(new InternetAddress("sender@example.org", word, "UTF-8"));
        message.setSubject("About " + word, "UTF-8");
        message.setText("Dear " + word, "UTF-8");
        return message;
    }

    static void check(Folder folder, String name, SearchTerm term, int... expected) throws Exception {
        int[] found = Arrays.stream(folder.search(term)).mapToInt(Message::getMessageNumber).toArray();
        if (!Arrays.equals(found, expected)) {
            System.err.println(name + ": " + Arrays.toString(found) + ", not " + Arrays.toString(expected));
            failed = true;
        }
    }

    static void checkWord(Folder folder, String word, int number) throws Exception {
        check(folder, "subject " + number, new SubjectTerm(word), number);
        check(folder, "body " + number, new BodyTerm(word), number);
        check(folder, "from " + number, new FromStringTerm(word), number);
    }

    public static void main(String[] arguments) throws Exception {
        Properties properties = new Properties();
        // Otherwise the library hides a refusal by searching on the client.
        properties.put("mail.imap.throwsearchexception", "true");
        properties.put("mail.imap.timeout", "30000");
        Session session = Session.getInstance(properties);
        try (Store store = session.getStore("imap")) {
            int port = Integer.parseInt(System.getenv("IMAP_PORT"));
            store.connect("127.0.0.1", port, System.getenv("MAIL_USER"), System.getenv("MAIL_PASSWORD"));
            Folder inbox = store.getFolder("INBOX");
            for (String word : List.of("Miller", MUELLER, PRIVET)) {
                inbox.appendMessages(new Message[] {message(session, word)});
            }
            inbox.open(Folder.READ_ONLY);
            checkWord(inbox, "Miller", 1);
            checkWord(inbox, MUELLER, 2);
            check(inbox, "either", new OrTerm(new SubjectTerm(MUELLER), new BodyTerm("Miller")), 1, 2);
            if (!((IMAPStore) store).hasCapability("UTF8=ACCEPT")) {
                checkWord(inbox, PRIVET, 3);
            }
        }
        System.exit(failed ? 1 : 0);
    }
}
